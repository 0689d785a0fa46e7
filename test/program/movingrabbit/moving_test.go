// Package movingrabbit_test moves a service from amqp091 to Yekbar, by docs/develop/moving-rabbitmq.md.
package movingrabbit_test

import (
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role("old", runOld)
	subprocess.Role("new", runNew)
	os.Exit(servers.Main(m))
}

// TestMovingFromAMQP091 starts too early, moves, goes back, and moves again.
func TestMovingFromAMQP091(t *testing.T) {
	servers.Long(t)
	for name, q := range map[string]struct {
		args  amqp.Table
		early string // what the early start logs
	}{
		"classic":       {nil, "receives nothing until it has left"},
		"quorum":        {amqp.Table{"x-queue-type": "quorum"}, "receives nothing until it has left"},
		"single active": {amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": true}, "consuming"},
	} {
		t.Run(name, func(t *testing.T) {
			s, old := prepare(t, q.args)
			s.startTooEarly(q.early)

			replicas := s.switchOver(old)
			s.send(1) // the producer repeats a message of the old service
			moved := s.catchUp()

			old = s.goBack(replicas)
			s.send(moved) // and one of the new service
			s.catchUp()

			replicas = s.switchOver(old)
			s.catchUp()
			s.stop(replicas[0])
			s.catchUp()
			if booked, announced := s.finish(replicas[1]); booked != (faults{}) || announced != (faults{}) {
				t.Error("want no faults")
			}
		})
	}
}

// TestWrongMovesFromAMQP091 shows that the check finds each kind of fault.
func TestWrongMovesFromAMQP091(t *testing.T) {
	servers.Long(t)
	t.Run("without the import", func(t *testing.T) {
		s, old := prepare(t, nil)
		s.stop(old)
		s.send(1)
		moved := s.start("new")
		s.catchUp()
		if booked, _ := s.finish(moved); booked.doubled == 0 {
			t.Error("want a double booking")
		}
	})
	t.Run("too early and unordered", func(t *testing.T) {
		s, old := prepare(t, nil)
		s.Unordered = true
		early := s.start("new")
		await.True(t, waitLimit, "the new service books", func() bool { return s.count("yekbar.processed_messages") > 0 })

		// The old service is slow for a moment.
		slow := must.Get(s.db.Begin(t.Context()))
		defer func() { _ = slow.Rollback(t.Context()) }() // in case the wait fails
		must.Get(slow.Exec(t.Context(), "LOCK inbox"))
		target := s.count("bookings") + 60
		await.True(t, waitLimit, "the new service goes on", func() bool { return s.count("bookings") > target })
		must.Succeed(t, slow.Commit(t.Context()))

		if booked, announced := s.finish(old, early); booked.reversed == 0 || announced.reversed == 0 {
			t.Error("want a wrong order")
		}
	})
	t.Run("back with a full outbox", func(t *testing.T) {
		s, old := prepare(t, nil)
		s.NoRelay = true
		replicas := s.switchOver(old)
		s.catchUp()
		s.stop(replicas...)
		old = s.start("old")
		s.catchUp()
		if _, announced := s.finish(old); announced.lost == 0 {
			t.Error("want lost announcements")
		}
	})
}

// prepare runs the old service under traffic, and does the guide's first step.
func prepare(t *testing.T, args amqp.Table) (s *shop, old *subprocess.Process) {
	t.Parallel()
	servers.Build(t, "cmd/yekbar") // before any traffic
	s = newShop(t, args)
	old = s.start("old")
	s.catchUp()
	s.yekbar("migrate")
	s.yekbar("doctor")
	return s, old
}

func (s *shop) start(role string) *subprocess.Process { return subprocess.Start(s, role, s.settings) }

func (s *shop) stop(processes ...*subprocess.Process) {
	s.Helper()
	for _, p := range processes {
		must.Succeed(s, p.Terminate())
	}
}

func (s *shop) awaitLog(p *subprocess.Process, words string) {
	s.Helper()
	_, err := p.Wait(waitLimit, words, func(line string) bool { return strings.Contains(line, words) })
	must.Succeed(s, err)
}

func (s *shop) startTooEarly(logs string) {
	early := s.start("new")
	s.awaitLog(early, logs)
	s.catchUp()
	s.stop(early)
	if n := s.count("yekbar.processed_messages"); n > 0 {
		s.Errorf("the new service has handled %d messages beside the old one", n)
	}
}

func (s *shop) switchOver(old *subprocess.Process) (replicas []*subprocess.Process) {
	s.stop(old)
	s.yekbar("import")
	s.pileUp()
	replicas = []*subprocess.Process{s.start("new"), s.start("new")}
	for _, p := range replicas {
		s.awaitLog(p, "consuming")
	}
	return replicas
}

func (s *shop) goBack(replicas []*subprocess.Process) (old *subprocess.Process) {
	s.yekbar("pause")
	for _, p := range replicas {
		s.awaitLog(p, "paused")
	}
	s.pileUp()
	s.awaitEmptyOutbox()
	s.stop(replicas...)
	if n := s.count(unsent) + s.count("yekbar.processed_messages WHERE state <> 'applied'"); n > 0 {
		s.Fatalf("%d messages are unfinished", n)
	}

	s.exec("INSERT INTO inbox SELECT message_id FROM yekbar.processed_messages WHERE consumer_name = 'pricing' ON CONFLICT DO NOTHING")
	old = s.start("old")
	s.yekbar("resume")
	return old
}

// finish lets the processes handle the last message, and counts the faults. A lost booking
// fails the test.
func (s *shop) finish(running ...*subprocess.Process) (booked, announced faults) {
	s.stopTraffic()
	s.awaitBooked(int(s.sent.Load()))
	if !s.NoRelay {
		s.awaitEmptyOutbox()
	}
	s.stop(running...)

	booked = s.faultsOf(s.booked())
	announced = s.faultsOf(s.announced())
	s.Logf("of %d prices, booked: %+v, announced: %+v", s.sent.Load(), booked, announced)
	return booked, announced
}
