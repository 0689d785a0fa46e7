package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// A failingChecker is a store whose checks return errs, one after the other.
type failingChecker struct {
	*memtest.Store
	errs []error
}

func (c *failingChecker) Check(context.Context) error {
	if len(c.errs) == 0 {
		return nil
	}
	err := c.errs[0]
	c.errs = c.errs[1:]
	return err
}

func TestRunChecksTheStoreFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, messages(1)...)
		store := &failingChecker{Store: memtest.New(), errs: []error{yekbar.ErrUnavailable, yekbar.ErrTransient, yekbar.ErrSchema}}
		w, err := worker.New(b.Source(topic), &fakeConsumer{store: store}, worker.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Run(t.Context()); !errors.Is(err, yekbar.ErrSchema) {
			t.Errorf("Run returned %v, want ErrSchema", err)
		}
		if c := b.Counts(topic); c.Deliveries != 0 {
			t.Errorf("the worker fetched messages before the check; the broker's counts are %+v", c)
		}
		if err := w.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "once") {
			t.Errorf("the second Run returned %v, want an error", err)
		}
	})
}

// A failingRegister is a store whose first registration returns err.
type failingRegister struct {
	*memtest.Store
	err   error
	calls int
}

func (s *failingRegister) Register(ctx context.Context, r storage.Registration) error {
	s.calls++
	if s.calls == 1 {
		return fmt.Errorf("register: %w", s.err)
	}
	return s.Store.Register(ctx, r)
}

func TestRegistration(t *testing.T) {
	prove(t, []guarantee{
		{"Run goes on if the connection is lost during the first COMMIT", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			publish(t, l.broker, messages(1)...)
			s := &failingRegister{Store: l.store, err: yekbar.ErrCommitUnknown}
			if twin {
				s.err = yekbar.ErrSchema
			}
			consumer, err := yekbar.NewConsumer("inventory", s, applyAll, yekbar.Config{})
			if err != nil {
				return err
			}
			_, stop := startWorker(t, l.broker.Source(topic), consumer, worker.Config{})
			runFor(time.Minute)
			if err := stop(); err != nil {
				return err
			}
			return l.appliedOnce("m-1")
		}},
		{"a name that belongs to another subscription is refused until an operator confirms it", func(t *testing.T, twin bool) error {
			on := func(name string) func(*broker.Capabilities) {
				if twin {
					name = ""
				}
				return func(c *broker.Capabilities) { c.Subscription = name }
			}
			l := newLab(t, on("mem orders"))
			if err := l.runBriefly(yekbar.Config{}, worker.Config{}); err != nil {
				return err
			}
			other := newLab(t, on("mem refunds"))
			other.store = l.store
			publish(t, other.broker, messages(1)...)
			refused := (*yekbar.SubscriptionError)(nil)
			if err := other.runBriefly(yekbar.Config{}, worker.Config{}); !errors.As(err, &refused) {
				return fmt.Errorf("Run returned %w, want a SubscriptionError", err)
			}
			if c := other.broker.Counts(topic); c.Deliveries != 0 {
				return errors.New("the refused worker fetched a message")
			}
			if err := l.store.ConfirmSubscription(t.Context(), "inventory", "mem refunds", operator); err != nil {
				return err
			}
			if err := other.runBriefly(yekbar.Config{}, worker.Config{}); err != nil {
				return err
			}
			return other.appliedOnce("m-1")
		}},
		{"a consumer with FormerNames keeps its claims", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			ms := messages(5)
			publish(t, l.broker, ms...)
			old, err := yekbar.NewConsumer("stock", l.store, applyAll, yekbar.Config{})
			if err != nil {
				return err
			}
			_, stop := startWorker(t, l.broker.Source(topic), old, worker.Config{})
			runFor(time.Minute)
			if err := stop(); err != nil {
				return err
			}
			c := worker.Config{FormerNames: []string{"stock"}}
			if twin {
				c.FormerNames, c.TakesOver = nil, "renamed by hand"
			}
			publish(t, l.broker, ms...)
			p := l.start(applyAll, yekbar.Config{}, c)
			runFor(time.Minute)
			return errors.Join(p.stop(), l.appliedOnce(ids(ms)...))
		}},
	})
}
