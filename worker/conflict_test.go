package worker_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var onCall = yekbar.Actor{Name: "ada", Reason: "it is another event"}

// An eventForm is a way to tell the events of one order apart, which share their ID and payload.
type eventForm struct {
	config yekbar.Config
	header string // that has the event's name; "": the transport's type has it
}

var eventForms = map[string]eventForm{
	"the transport's type": {},
	"a type in a header":   {yekbar.Config{Type: yekbar.FromHeader("kind")}, "kind"},
	"the origin":           {yekbar.Config{}, yekbar.OriginHeader},
}

// events returns one event of each of ten orders.
func (f eventForm) events(name string) (all []*yekbar.Message) {
	for order := range 10 {
		m := &yekbar.Message{ID: fmt.Sprint(order), Payload: fmt.Appendf(nil, `{"order":%d}`, order)}
		if f.header == "" {
			m.Type = name
		} else {
			m.Header.Add(f.header, name)
		}
		all = append(all, m)
	}
	return all
}

// count is a handler that counts the events of each name.
func (f eventForm) count(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	return apply(tx, &yekbar.Message{ID: m.Type + m.Header.Get(yekbar.OriginHeader)})
}

func (l *lab) replayConflicts(want int) {
	l.t.Helper()
	dead := heldMessages(l.t, l.store)
	if len(dead) != want {
		l.t.Fatalf("%d messages are held, want %d conflicts: %v", len(dead), want, dead)
	}
	for _, h := range dead {
		if h.Reason != yekbar.ReasonConflict {
			l.t.Fatalf("message %s is held as %s, want a conflict", h.Message.ID, h.Reason)
		}
		must.Succeed(l.t, l.store.ReplayAnyway(l.t.Context(), h.Consumer, h.MessageID, storage.AnyVersion, nil, onCall))
	}
	runFor(time.Minute)
}

func (l *lab) wantEvents(want map[string]int) {
	l.t.Helper()
	for name, n := range want {
		if got := l.effects(name); got != n {
			l.t.Errorf("%d events %q took effect, want %d", got, name, n)
		}
	}
	if held := heldMessages(l.t, l.store); len(held) > 0 {
		l.t.Errorf("these are still held: %v", held)
	}
}

func TestAnotherEventOfAnOrderIsKeptAndCanBeReplayed(t *testing.T) {
	for name, form := range eventForms {
		for _, batch := range []int{1, 8} {
			t.Run(fmt.Sprint(name, ", batch ", batch), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					// Without places, equal copies of a conflict make one dead letter.
					l := newLab(t, func(c *broker.Capabilities) { c.StableID = false })
					l.start(form.count, form.config, worker.Config{Batch: batch})
					for _, event := range []string{"placed", "cancelled", "refunded", "placed", "cancelled"} {
						publish(t, l.broker, form.events(event)...)
						runFor(time.Minute)
					}

					l.replayConflicts(20)
					l.wantEvents(map[string]int{"placed": 10, "cancelled": 10, "refunded": 10})
				})
			})
		}
	}
}

func TestAnotherEventConflictsWithAParkedOne(t *testing.T) {
	for name, form := range eventForms {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				repaired := time.Now().Add(30 * time.Minute)
				l.start(func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
					if time.Now().Before(repaired) {
						return yekbar.RetryAfter(errors.New("not now"), time.Hour)
					}
					return form.count(ctx, tx, m)
				}, form.config, worker.Config{})
				for _, event := range []string{"placed", "cancelled", "placed"} {
					publish(t, l.broker, form.events(event)...)
					runFor(time.Minute)
				}

				// The claims of the parked messages keep their envelopes when they are applied.
				runFor(2 * time.Hour)
				publish(t, l.broker, form.events("refunded")...)
				runFor(time.Minute)

				l.replayConflicts(20)
				l.wantEvents(map[string]int{"placed": 10, "cancelled": 10, "refunded": 10})
			})
		})
	}
}

// The error of such a conflict advises IgnoreOrigins. A replay then ends it without a second change.
func TestIgnoreOriginsEndsTheConflictsOfCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, form := newLab(t, nil), eventForms["the origin"]
		p := l.start(form.count, yekbar.Config{}, worker.Config{})
		for _, origin := range []string{"direct", "relayed"} {
			publish(t, l.broker, form.events(origin)...)
			runFor(time.Minute)
		}
		must.Succeed(t, p.stop())

		l.start(form.count, yekbar.Config{IgnoreOrigins: true}, worker.Config{})
		l.replayConflicts(10)
		publish(t, l.broker, form.events("relayed")...)
		runFor(time.Minute)
		l.wantEvents(map[string]int{"direct": 10, "relayed": 0})
	})
}
