package worker_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// failsFor returns a handler that asks for another attempt in an hour, for these payloads.
func failsFor(payloads ...string) yekbar.Handler[any] {
	return func(_ context.Context, _ any, m *yekbar.Message) error {
		for _, p := range payloads {
			if string(m.Payload) == p {
				return yekbar.RetryAfter(errors.New("later"), time.Hour)
			}
		}
		return nil
	}
}

// hold stores m-1 as a worker of an earlier release does.
func (s *site) hold(payload string, state yekbar.State, reason string, delay time.Duration) {
	m := message("m-1", payload)
	must.Get(s.Hold(s.Context(), &yekbar.HeldMessage{Consumer: consumer, MessageID: m.ID, Message: *m, Fingerprint: m.Fingerprint(), State: state, Reason: reason, Delay: delay}, storage.AnyVersion))
}

// meet has two messages with one ID. The first has failed, and the second gets the claim
// before the first is parked.
func (s *site) meet(h yekbar.Handler[any]) {
	var met atomic.Bool
	s.beforeHold = func() {
		if !met.Swap(true) {
			s.publish("m-1", "second")
			s.awaitAcknowledged(1)
		}
	}
	s.publish("m-1", "first")
	s.work(h, yekbar.Config{}, worker.Config{})
	s.awaitAcknowledged(2)
}

func TestAFailedMessageMeetsAnAppliedOneWithItsID(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.meet(failsFor("first"))
		s.want("second", "first dead conflict")
	})
}

func TestAFailedMessageMeetsAParkedOneWithItsID(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.meet(failsFor("first", "second"))
		s.want("", "first dead conflict", "second parked delayed")
	})
}

// correctMeanwhile lets a parked message die, and a person correct it, while a worker has
// the old payload.
func (s *site) correctMeanwhile(h yekbar.Handler[any]) {
	s.hold("old", yekbar.StateParked, yekbar.ReasonDelayed, 0)
	s.afterTake = sync.OnceFunc(func() {
		s.hold("old", yekbar.StateDead, yekbar.ReasonAttempts, 0)
		must.Get(0, s.Replay(s.Context(), consumer, "m-1", storage.AnyVersion, []byte("corrected"), yekbar.Actor{Name: "ada", Reason: "wrong amount"}))
	})
	s.work(h, yekbar.Config{}, worker.Config{})
	s.await("the end of the parked message", func() bool { return len(s.held()) == 0 })
	s.want("corrected")
}

func TestAReplacedPayloadIsNotApplied(t *testing.T) {
	onEachStore(t, func(s *site) { s.correctMeanwhile(failsFor()) })
}

func TestAReplacedPayloadIsNotParkedAgain(t *testing.T) {
	onEachStore(t, func(s *site) { s.correctMeanwhile(failsFor("old")) })
}

// The original is parked, and crashes are recorded under its ID. They must not make a
// redelivered conflict overwrite it, and the conflict must leave no start behind.
func TestARedeliveredConflictSparesTheOriginal(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.hold("original", yekbar.StateParked, yekbar.ReasonDelayed, time.Hour)
		s.publish("m-1", "other")
		first := s.broker.Source("orders")
		must.Get(first.Receive(s.Context(), 1))
		must.Get(0, first.Close(s.Context()))
		for range 4 {
			must.Get(s.Start(s.Context(), consumer, "m-1", -time.Second))
		}
		s.work(failsFor(), yekbar.Config{}, worker.Config{})
		s.awaitAcknowledged(1)
		s.want("", "original parked delayed", "other dead conflict")
		if a := must.Get(s.Start(s.Context(), consumer, "m-1", time.Second)); a.Running {
			s.Error("the start of the conflict is still recorded, and would count as a crash of the original")
		}
	})
}
