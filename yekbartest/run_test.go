package yekbartest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// These tests use memstore. Those with SQL are in test/program/proof.

type (
	tx       = *memstore.Tx
	fixture  = yekbartest.Fixture[tx]
	consumer = *yekbar.Consumer[tx]
)

// count adds a stroke for each message.
func count(_ context.Context, tx tx, _ *yekbar.Message) error {
	strokes, _ := tx.Get("tea")
	return tx.Put("tea", append(strokes, '|'))
}

func lastWins(_ context.Context, tx tx, m *yekbar.Message) error { return tx.Put("tea", []byte(m.ID)) }

// shop returns a fixture. newConsumer gets the store with faults, and the one without.
func shop(newConsumer func(yekbar.Store[tx], *memtest.Store) (consumer, error)) fixture {
	return fixture{
		Messages: []*yekbar.Message{{ID: "o-1"}, {ID: "o-2"}},
		New: func(testing.TB) yekbartest.Instance[tx] {
			store := memtest.New()
			return yekbartest.Instance[tx]{
				Store:    store,
				Consumer: func(s yekbar.Store[tx]) (consumer, error) { return newConsumer(s, store) },
				State: func(context.Context) (string, error) {
					v, _ := store.Get("tea")
					return fmt.Sprintf("tea=%s", v), nil
				},
			}
		},
	}
}

func handledBy(h yekbar.Handler[tx], c yekbar.Config) fixture {
	return shop(func(s yekbar.Store[tx], _ *memtest.Store) (consumer, error) {
		return yekbar.NewConsumer("inventory", s, h, c)
	})
}

// secondNeedsFirst fails with tooEarly if o-2 comes before o-1.
func secondNeedsFirst(tooEarly error) fixture {
	return handledBy(func(ctx context.Context, tx tx, m *yekbar.Message) error {
		if _, ok := tx.Get("tea"); !ok && m.ID == "o-2" {
			return tooEarly
		}
		return count(ctx, tx, m)
	}, yekbar.Config{})
}

func TestRightConsumersPass(t *testing.T) {
	ordered, strict := handledBy(lastWins, yekbar.Config{}), handledBy(lastWins, yekbar.Config{})
	for _, m := range ordered.Messages {
		m.OrderingKey = "tea"
	}
	ordered.Order, strict.Order = worker.ByKey, worker.Strict
	skipped := handledBy(lastWins, yekbar.Config{})
	skipped.Skip = []yekbartest.Check{yekbartest.AnotherOrder, yekbartest.AtOnce}
	for name, f := range map[string]fixture{
		"plain":               handledBy(count, yekbar.Config{}),
		"without retries":     handledBy(count, yekbar.Config{Retry: yekbar.Backoff{Tries: 1}}),
		"one ordering key":    ordered,
		"with checks skipped": skipped,
		"strict order":        strict,
		"waits for the first": secondNeedsFirst(errors.New("not yet")),
	} {
		t.Run(name, func(t *testing.T) { yekbartest.Run(t, f) })
	}
}

func TestWrongConsumersFail(t *testing.T) {
	randomID := func(*yekbar.Message) (source, id string, err error) { return "", rand.Text(), nil }
	for likely, c := range map[string]struct {
		check yekbartest.Check
		fixture
	}{
		"last message wins": {yekbartest.AnotherOrder, handledBy(lastWins, yekbar.Config{})},
		"come too early":    {yekbartest.AnotherOrder, secondNeedsFirst(yekbar.Permanent(errors.New("no such order")))},
		"Config.ID":         {yekbartest.WithoutFaults, handledBy(count, yekbar.Config{ID: randomID})},
		"clock or chance": {yekbartest.CommitFails, handledBy(func(_ context.Context, tx tx, _ *yekbar.Message) error {
			return tx.Put("tea", []byte(rand.Text()))
		}, yekbar.Config{})},
		"through the pool": {yekbartest.CommitFails, shop(func(s yekbar.Store[tx], pool *memtest.Store) (consumer, error) {
			return yekbar.NewConsumer("inventory", s, func(ctx context.Context, _ tx, m *yekbar.Message) error {
				return pool.InTx(ctx, func(ctx context.Context, other tx) error { return count(ctx, other, m) })
			}, yekbar.Config{})
		})},
		"remembers a message": {yekbartest.DeliveredAgain, shop(func(s yekbar.Store[tx], _ *memtest.Store) (consumer, error) {
			var seen sync.Map
			return yekbar.NewConsumer("inventory", s, func(ctx context.Context, tx tx, m *yekbar.Message) error {
				if _, ok := seen.LoadOrStore(m.ID, true); ok {
					return nil
				}
				return count(ctx, tx, m)
			}, yekbar.Config{})
		})},
		"Add them up": {yekbartest.InOneBatch, shop(func(s yekbar.Store[tx], _ *memtest.Store) (consumer, error) {
			return yekbar.NewBatchConsumer("inventory", s, func(ctx context.Context, tx tx, ms []*yekbar.Message) error {
				return count(ctx, tx, ms[0])
			}, yekbar.Config{})
		})},
	} {
		wantFailure(t, c.fixture, c.check, likely)
	}
}

func TestAKeyKeepsItsOrderOnlyIfTheWorkerDoes(t *testing.T) {
	// A cancellation that comes first stays. One that comes before the payment doesn't.
	paysCancelled := func(_ context.Context, tx tx, m *yekbar.Message) error {
		status, _ := tx.Get("tea")
		_, placed := tx.Get("placed")
		if string(status) == "cancelled" && !placed {
			return nil
		}
		return errors.Join(tx.Put(m.ID, []byte("yes")), tx.Put("tea", []byte(m.ID)))
	}
	for what, h := range map[string]yekbar.Handler[tx]{"opposite order": lastWins, `("cancelled") came before message 2`: paysCancelled} {
		f := handledBy(h, yekbar.Config{})
		f.Messages = []*yekbar.Message{{ID: "placed", OrderingKey: "o"}, {ID: "paid", OrderingKey: "o"}, {ID: "cancelled", OrderingKey: "o"}}
		wantFailure(t, f, yekbartest.AnotherOrder, what)
		f.Order = worker.ByKey
		if err := yekbartest.Try(t, f); err != nil {
			t.Error(err)
		}
		f.Messages[2].OrderingKey = "another"
		f.New = handledBy(lastWins, yekbar.Config{}).New
		wantFailure(t, f, yekbartest.AnotherOrder, "opposite order")
	}
}

func wantFailure(t *testing.T, f fixture, check yekbartest.Check, text string) {
	t.Helper()
	var failure *yekbartest.Failure
	if err := yekbartest.Try(t, f); !errors.As(err, &failure) || failure.Check != check || !strings.Contains(err.Error(), text) {
		t.Errorf("want the check %q to fail with %q, got:\n%v", check, text, err)
	}
}

func TestTheTextOfAFailure(t *testing.T) {
	const want = `yekbartest: the check "another order" failed
guarantee: Messages give the same state in every order that Fixture.Order allows.
happened:  the messages came in the opposite order
expected:  tea=o-2
found:     tea=o-1
likely:    The last message wins, or needs an earlier one. Set Config.Entity, compare a version or a status in the UPDATE, or return an error until the earlier one is applied. An OrderingKey helps only over a broker that keeps its order: then set worker.ByKey in both worker.Config.Order and Fixture.Order.`
	if err := yekbartest.Try(t, handledBy(lastWins, yekbar.Config{})); fmt.Sprint(err) != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}

func TestAFixtureThatProvesNothingIsRefused(t *testing.T) {
	twice, empty := handledBy(count, yekbar.Config{}), handledBy(count, yekbar.Config{})
	twice.Messages[1].ID = "o-1"
	empty.New = func(testing.TB) yekbartest.Instance[tx] { return yekbartest.Instance[tx]{} }
	for want, f := range map[string]fixture{
		"the Fixture needs":  {},
		"the Instance needs": empty,
		"its own ID":         twice,
		"no message changed": handledBy(func(context.Context, tx, *yekbar.Message) error { return nil }, yekbar.Config{}),
		"the store that it gets": shop(func(_ yekbar.Store[tx], plain *memtest.Store) (consumer, error) {
			return yekbar.NewConsumer("inventory", plain, count, yekbar.Config{})
		}),
	} {
		if err := yekbartest.Try(t, f); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestKeysAndIDsFromThePayloadCount(t *testing.T) {
	for path, keepsOrder := range map[string]bool{"sku": true, "id": false} {
		f := handledBy(func(_ context.Context, tx tx, m *yekbar.Message) error { return tx.Put("tea", m.Payload) }, yekbar.Config{
			ID: yekbar.FromJSON("id").ID, OrderingKey: yekbar.FromJSON(path), Ignore: func(m *yekbar.Message) bool { return m.Payload == nil },
		})
		f.Order, f.Messages = worker.ByKey, []*yekbar.Message{{Payload: []byte(`{"id": 1, "sku": "tea"}`)}, {}, {Payload: []byte(`{"id": 2, "sku": "tea"}`)}}
		if err := yekbartest.Try(t, f); keepsOrder && err != nil || !keepsOrder && !errors.As(err, new(*yekbartest.Failure)) {
			t.Errorf("with the key %q: got %v", path, err)
		}
	}
}
