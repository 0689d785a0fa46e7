package timers_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A diary has what the handlers of a test have done.
type diary struct {
	mu     sync.Mutex
	events []string
}

func (d *diary) note(event string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.events = append(d.events, event)
}

// want compares the events since its last call.
func (d *diary) want(t testing.TB, events ...string) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Equal(d.events, events) {
		t.Errorf("the events are %q, want %q", d.events, events)
	}
	d.events = nil
}

// The replicas have a pool each. If Advance moved the time for both, everything would come too early.
func TestAdvanceMovesTimeOnceForAllReplicas(t *testing.T) {
	eachStore(t, func(s *site) {
		var d diary
		var hasFailed atomic.Bool

		newReplica := func() process {
			p := s.newProcess()
			box := p.Outbox(s.broker.Publisher())
			escalation := p.Timer("escalation", func(context.Context, any, *yekbar.Message) error {
				d.note("escalated")
				return nil
			})
			reminder := p.Timer("reminder", func(ctx context.Context, tx any, m *yekbar.Message) error {
				d.note("reminded")
				return escalation.Set(ctx, tx, m.OrderingKey, 2*time.Hour, nil)
			})
			p.Consume("orders", s.broker.Source("orders"), func(ctx context.Context, tx any, m *yekbar.Message) error {
				d.note("ordered")
				return errors.Join(reminder.Set(ctx, tx, m.OrderingKey, time.Hour, nil), box.AddAfter(ctx, tx, 2*time.Hour, &yekbar.Message{Topic: "surveys"}))
			})
			p.Consume("surveys", s.broker.Source("surveys"), func(context.Context, any, *yekbar.Message) error {
				if !hasFailed.Swap(true) {
					d.note("survey failed")
					return yekbar.RetryAfter(errors.New("not yet"), 2*time.Hour)
				}
				d.note("survey sent")
				return nil
			})
			return p
		}
		a, b := newReplica(), newReplica()
		s.run(a, b)

		must.Succeed(s, s.publish("orders", "o1", ""))
		yekbartest.Wait(s, a, b)
		d.want(s, "ordered")
		yekbartest.Advance(s, 55*time.Minute, a, b)
		d.want(s)
		yekbartest.Advance(s, 3*time.Hour, a, b)
		d.want(s, "reminded", "survey failed", "escalated")
		yekbartest.Advance(s, 10*time.Minute, a, b)
		d.want(s, "survey sent")
	})
}

// A busyBroker refuses the messages of its first call for an hour, and notes the later ones.
type busyBroker struct {
	broker.Publisher
	published *diary
	wasCalled atomic.Bool
}

func (b *busyBroker) Publish(_ context.Context, ms []*yekbar.Message) error {
	if !b.wasCalled.Swap(true) {
		failed := map[int]error{}
		for i := range ms {
			failed[i] = yekbar.RetryAfter(errors.New("busy"), time.Hour)
		}
		return &broker.PublishError{Failed: failed}
	}

	for _, m := range ms {
		b.published.note(string(m.Payload))
	}
	return nil
}

func TestAdvanceRetriesAKeyOfTheOutbox(t *testing.T) {
	eachStore(t, func(s *site) {
		var d diary
		p := s.newProcess()
		box := p.Outbox(&busyBroker{Publisher: s.broker.Publisher(), published: &d})
		s.run(p)

		for i := range 3 {
			must.Succeed(s, p.commit(s.Context(), func(ctx context.Context, tx any) error { return box.AddJSON(ctx, tx, "stock", "tea", i) }))
			yekbartest.Wait(s, p)
		}
		yekbartest.Advance(s, 55*time.Minute, p)
		d.want(s)
		yekbartest.Advance(s, 10*time.Minute, p)
		d.want(s, "0", "1", "2")
	})
}

func TestAdvancePassesARateLimit(t *testing.T) {
	eachStore(t, func(s *site) {
		var d diary
		send := func(context.Context, *effect.Call) ([]byte, error) {
			d.note("mail")
			return nil, nil
		}
		hourly := effect.Config{Rate: 1.0 / 3600}
		a, b := s.newProcess(), s.newProcess()
		mails := a.Effect("mail", send, nil, hourly)
		b.Effect("mail", send, nil, hourly)
		s.run(a, b)

		for i := range 4 {
			must.Succeed(s, a.commit(s.Context(), func(ctx context.Context, tx any) error { return mails.PlanJSON(ctx, tx, fmt.Sprint("mail", i), i) }))
		}
		yekbartest.Wait(s, a, b)
		d.want(s, "mail")
		yekbartest.Advance(s, 55*time.Minute, a, b)
		d.want(s)
		yekbartest.Advance(s, 2*time.Hour, a, b)
		d.want(s, "mail", "mail")
	})
}

// The API has the timer, but not its consumer. So it takes each due timer, and gives it back.
func TestWaitOutlastsAServiceThatOnlyGivesTimersBack(t *testing.T) {
	eachStore(t, func(s *site) {
		var d diary
		fire := func(context.Context, any, *yekbar.Message) error {
			d.note("fired")
			return nil
		}
		api, consumer := s.newProcess(), s.newProcess()
		api.Timer("idle", fire)
		idle := consumer.Timer("idle", fire)
		consumer.Consume("sessions", s.broker.Source("events"), func(ctx context.Context, tx any, _ *yekbar.Message) error {
			return idle.Set(ctx, tx, "car", 0, nil)
		})
		s.run(api, consumer)

		for range 10 {
			must.Succeed(s, s.publish("events", "car", ""))
			yekbartest.Wait(s, api, consumer)
			d.want(s, "fired")
		}
	})
}
