package takeover

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

const nothingRestored = "yekbar recover --nothing-restored --reason TEXT"

func (s *site) sayNothingRestored() {
	s.Helper()
	s.wantOutput("Start the workers again", "recover", "--nothing-restored", "--reason", "a test")
}

func TestAdviceForClaimsThatAreMissingOnPurpose(t *testing.T) {
	servers.Long(t)
	for name, move := range map[string]func(*testing.T) resettable{"Kafka": movedKafka, "NATS": movedNATS, "Redis": movedRedis} {
		t.Run(name, func(t *testing.T) {
			s := move(t)
			usual := release{source: s.url}

			t.Log("a person acknowledges a message by hand")
			s.send(1)
			source := must.Get(s.open(t.Context(), s.url))
			must.Succeed(t, must.Get(source.Receive(t.Context(), 1))[0].Ack(t.Context()))
			brokersuite.CloseSource(t, source)
			s.send(1)
			s.wantRefusal(usual, nothingRestored)
			s.sayNothingRestored()
			s.runUntil(usual, 4)

			t.Log("a test empties the claims under a running worker")
			p := s.start(usual)
			s.send(1)
			s.awaitBookings(5)
			must.Get(s.pool.Exec(t.Context(), "DELETE FROM yekbar.processed_messages"))
			select {
			case <-p.ended:
			case <-time.After(patience):
				t.Fatal("the worker goes on")
			}
			s.sayNothingRestored()
			s.send(1)
			s.runUntil(usual, 6)

			t.Log("a test resets the tables")
			yekbartest.Reset(t, s.store)
			s.send(1)
			s.runUntil(usual, 7)

			t.Log("a developer drops the tables")
			must.Get(s.pool.Exec(t.Context(), "DROP SCHEMA yekbar CASCADE"))
			must.Succeed(t, s.store.Migrate(t.Context()))
			s.send(1)
			s.wantRefusal(usual, nothingRestored)
			s.sayNothingRestored()
			s.runUntil(usual, 8)
		})
	}
}

func TestAdviceForASkippedKafkaOffset(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.send(0, 3, 0)
	s.commit(9)
	s.wantRefusal(s.plain(""), "If a person has skipped the messages, run: "+nothingRestored)
	s.sayNothingRestored()
	s.runUntil(s.plain(""), 5)
}
