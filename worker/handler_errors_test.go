package worker_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A handler calls other parts of Yekbar, and returns their errors. Such an error is about another
// message. So the handler's own message must die as after any failure: under its ID, with a claim.
func TestAHandlersErrorIsNoVerdictOnItsMessage(t *testing.T) {
	for _, failure := range failuresAboutOtherMessages() {
		for kind, newConsumer := range kindsOfHandler() {
			t.Run(failure.name+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					store := memtest.New()
					broken := true
					consumer, err := newConsumer(store, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
						if m.ID == "bad" && broken {
							return failure.cause(ctx, store, tx)
						}
						return apply(tx, m)
					})
					must.Succeed(t, err)

					bad := &yekbar.Message{ID: "bad", Payload: []byte("x")}
					b := newBroker(t, append(messages(20), bad, &yekbar.Message{ID: "last"})...)
					_, stop := startWorker(t, b.Source(topic), consumer, worker.Config{NoMinutes: true, Concurrency: 1, MaxAttempts: 2})
					defer func() { must.Succeed(t, stop()) }()
					runFor(time.Minute)

					held := heldMessages(t, store)
					if len(held) != 1 || held[0].MessageID != "bad" || held[0].Reason != failure.reason {
						t.Fatalf("the database holds %v, want the message bad with the reason %s", held, failure.reason)
					}

					// After a replay the message is a parked one, and must die in the same way.
					ann := yekbar.Actor{Name: "ann", Reason: "test"}
					must.Succeed(t, store.Replay(t.Context(), "inventory", "bad", storage.AnyVersion, nil, ann))
					runFor(time.Minute)
					if held := heldMessages(t, store); len(held) != 1 || held[0].Reason != failure.reason {
						t.Fatalf("after a replay the database holds %v, want the reason %s again", held, failure.reason)
					}

					// A copy of a discarded message is a duplicate, also if the handler would now succeed.
					must.Succeed(t, store.Discard(t.Context(), "inventory", "bad", storage.AnyVersion, ann))
					broken = false
					publish(t, b, bad)
					runFor(time.Minute)
					if _, applied := store.Get("bad"); applied || len(heldMessages(t, store)) != 0 {
						t.Errorf("the copy is applied: %v; the database holds %v; want neither", applied, heldMessages(t, store))
					}
				})
			})
		}
	}
}

type foreignFailure struct {
	name, reason string
	cause        func(context.Context, *memtest.Store, *memstore.Tx) error
}

func failuresAboutOtherMessages() []foreignFailure {
	one := func() *yekbar.Message { return &yekbar.Message{ID: "bad", OrderingKey: "k", Payload: []byte("one")} }
	other := func() *yekbar.Message { return &yekbar.Message{ID: "bad", Payload: []byte("other")} }
	billing := func(s *memtest.Store, h handler) *yekbar.Consumer[*memstore.Tx] {
		return must.Get(yekbar.NewConsumer("billing", s, h, yekbar.Config{}))
	}
	planTwice := func(ctx context.Context, s *memtest.Store, tx *memstore.Tx) error {
		call := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }
		charge := must.Get(effect.New("charge", s, call, nil, effect.Config{}))
		return errors.Join(charge.Plan(ctx, tx, one()), charge.Plan(ctx, tx, other()))
	}

	return []foreignFailure{
		{"an effect's ID is taken", yekbar.ReasonPermanent, planTwice},
		{"the handler panics with that error", yekbar.ReasonPermanent, func(ctx context.Context, s *memtest.Store, tx *memstore.Tx) error {
			panic(planTwice(ctx, s, tx))
		}},
		{"another consumer finds a conflict", yekbar.ReasonPermanent, func(ctx context.Context, s *memtest.Store, _ *memstore.Tx) error {
			must.Get(billing(s, doNothing).Process(ctx, one()))
			_, err := billing(s, doNothing).Process(ctx, other())
			return err
		}},
		{"a claim of the handler's own finds a conflict", yekbar.ReasonPermanent, func(ctx context.Context, s *memtest.Store, tx *memstore.Tx) error {
			must.Get(yekbar.ClaimTx(ctx, s, tx, "inventory", &yekbar.Message{ID: "former", Payload: []byte("one")}))
			_, err := yekbar.ClaimTx(ctx, s, tx, "inventory", &yekbar.Message{ID: "former", Payload: []byte("other")})
			return err
		}},
		{"another consumer finds no ID", yekbar.ReasonPermanent, func(ctx context.Context, s *memtest.Store, _ *memstore.Tx) error {
			_, err := billing(s, doNothing).Process(ctx, withoutID("x"))
			return err
		}},
		{"another message is not held", yekbar.ReasonAttempts, func(ctx context.Context, s *memtest.Store, _ *memstore.Tx) error {
			return s.MakeDue(ctx, "billing", "gone", storage.AnyVersion, yekbar.Actor{Name: "inventory", Reason: "test"})
		}},
		{"another message is behind a failed one", yekbar.ReasonAttempts, func(ctx context.Context, s *memtest.Store, _ *memstore.Tx) error {
			fail := func(context.Context, *memstore.Tx, *yekbar.Message) error { return errors.New("no price") }
			results := billing(s, fail).ProcessInOrder(ctx, []*yekbar.Message{one(), {ID: "next", OrderingKey: "k"}})
			return errors.Join(results[0].Err, results[1].Err)
		}},
	}
}

func kindsOfHandler() map[string]func(*memtest.Store, handler) (*yekbar.Consumer[*memstore.Tx], error) {
	return map[string]func(*memtest.Store, handler) (*yekbar.Consumer[*memstore.Tx], error){
		"Handler": func(s *memtest.Store, h handler) (*yekbar.Consumer[*memstore.Tx], error) {
			return yekbar.NewConsumer("inventory", s, h, yekbar.Config{})
		},
		"BatchHandler": func(s *memtest.Store, h handler) (*yekbar.Consumer[*memstore.Tx], error) {
			return yekbar.NewBatchConsumer("inventory", s, func(ctx context.Context, tx *memstore.Tx, ms []*yekbar.Message) error {
				for i, m := range ms {
					if err := h(ctx, tx, m); err != nil {
						return &yekbar.BatchError{Index: i, Err: err}
					}
				}
				return nil
			}, yekbar.Config{})
		},
	}
}
