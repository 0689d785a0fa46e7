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

func (s *Site) sayNothingRestored() {
	s.Helper()
	s.WantOutput("Start the workers again", "recover", "--nothing-restored", "--reason", "a test")
}

func TestAdviceForClaimsThatAreMissingOnPurpose(t *testing.T) {
	servers.Long(t)
	for name, move := range map[string]func(*testing.T) resettable{"Kafka": movedKafka, "NATS": movedNATS, "Redis": movedRedis} {
		t.Run(name, func(t *testing.T) {
			s := move(t)
			usual := Release{Source: s.URL}

			t.Log("a person acknowledges a message by hand")
			s.Send(1)
			source := must.Get(s.open(t.Context(), s.URL))
			must.Succeed(t, must.Get(source.Receive(t.Context(), 1))[0].Ack(t.Context()))
			brokersuite.CloseSource(t, source)
			s.Send(1)
			s.WantRefusal(usual, nothingRestored)
			s.sayNothingRestored()
			s.runUntil(usual, 4)

			t.Log("a test empties the claims under a running worker")
			p := s.Start(usual)
			s.Send(1)
			s.AwaitBookings(5)
			must.Get(s.Pool.Exec(t.Context(), "DELETE FROM yekbar.processed_messages"))
			select {
			case <-p.ended:
			case <-time.After(Patience):
				t.Fatal("the worker goes on")
			}
			s.sayNothingRestored()
			s.Send(1)
			s.runUntil(usual, 6)

			t.Log("a test resets the tables")
			yekbartest.Reset(t, s.Store)
			s.Send(1)
			s.runUntil(usual, 7)

			t.Log("a developer drops the tables")
			must.Get(s.Pool.Exec(t.Context(), "DROP SCHEMA yekbar CASCADE"))
			must.Succeed(t, s.Store.Migrate(t.Context()))
			s.Send(1)
			s.WantRefusal(usual, nothingRestored)
			s.sayNothingRestored()
			s.runUntil(usual, 8)
		})
	}
}

func TestAdviceForASkippedKafkaOffset(t *testing.T) {
	servers.Long(t)
	s := moved(t)
	s.Send(0, 3, 0)
	s.commit(9)
	s.WantRefusal(s.plain(""), "If a person has skipped the messages, run: "+nothingRestored)
	s.sayNothingRestored()
	s.runUntil(s.plain(""), 5)
}
