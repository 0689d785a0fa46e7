package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/worker"
)

// TestRenamedWithoutFormerNames starts a consumer that has no claims of messages
// that the broker counts as acknowledged. After a rewind they would take effect
// again, so the error must not advise one.
func TestRenamedWithoutFormerNames(t *testing.T) {
	checkError := func(err error, want, not string) error {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), not) {
			return fmt.Errorf("Run returned %w, want an error with %q and without %q", err, want, not)
		}
		return nil
	}
	prove(t, []guarantee{
		{"the error names the consumer that has the claims", func(t *testing.T, twin bool) error {
			l := newLab(t, func(c *broker.Capabilities) { c.Subscription = "mem orders" })
			if err := l.consumeAs("stock", messages(5)...); err != nil {
				return err
			}
			if twin { // no consumer has the claims
				for _, m := range messages(5) {
					if err := l.store.Forget(t.Context(), "stock", m.ID, operator); err != nil {
						return err
					}
				}
			}
			return checkError(l.runBriefly(yekbar.Config{}, worker.Config{}), `FormerNames: []string{"stock"}`, "--broker URL")
		}},
		{"it does so also if the consumer ran under its new name before", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			confirmed := l.store.ChangeSettings(t.Context(), "stock", (*settings.Settings).Confirm)
			if err := errors.Join(confirmed, l.consumeAs("inventory", messages(5)...), l.consumeAs("stock", &yekbar.Message{ID: "m-6"})); err != nil {
				return err
			}
			if twin {
				if err := l.store.Forget(t.Context(), "stock", "m-6", operator); err != nil {
					return err
				}
			}
			refused := l.runBriefly(yekbar.Config{}, worker.Config{})
			former := (*yekbar.FormerNameError)(nil)
			if !errors.As(refused, &former) || former.Former != "stock" || former.Consumer != "inventory" {
				return fmt.Errorf("Run returned %w, want a FormerNameError", refused)
			}
			return checkError(refused, `FormerNames: []string{"stock"}`, "--broker URL")
		}},
		{"a consumer without any claims is not told to rewind", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			if twin {
				if err := l.consumeAs("inventory", &yekbar.Message{ID: "m-0"}); err != nil {
					return err
				}
			}
			other := newLab(t, nil) // another program, with its own database
			other.broker = l.broker
			if err := other.consumeAs("stock", messages(5)...); err != nil {
				return err
			}
			return checkError(l.runBriefly(yekbar.Config{}, worker.Config{}), "TakesOver", "--broker URL")
		}},
	})
}

// Without a service, a new consumer knows only the workers that run in its process.
func TestANewConsumerWithoutAService(t *testing.T) {
	prove(t, []guarantee{
		{"it starts beside the old one, also if that one starts later", func(t *testing.T, twin bool) error {
			const old = "the only consumer with this name"
			l := newLab(t, func(c *broker.Capabilities) { c.Subscription = "mem orders/stock" })
			next := newLab(t, func(c *broker.Capabilities) { c.Subscription = "mem orders/inventory" })
			next.store = l.store
			if err := l.consumeAs(old, messages(5)...); err != nil {
				return err
			}

			p := next.start(applyAll, yekbar.Config{}, worker.Config{})
			runFor(time.Second)
			if !twin { // without the old consumer, this is a rename
				if err := l.consumeAs(old); err != nil {
					return err
				}
			}
			runFor(time.Minute)
			return p.stop()
		}},
	})
}

// consumeAs publishes messages and handles them with a consumer of another name.
func (l *lab) consumeAs(name string, ms ...*yekbar.Message) error {
	publish(l.t, l.broker, ms...)
	consumer, err := yekbar.NewConsumer(name, l.store, applyAll, yekbar.Config{})
	if err != nil {
		return err
	}
	_, stop := startWorker(l.t, l.broker.Source(topic), consumer, worker.Config{TakesOver: "a test"})
	runFor(time.Minute)
	return stop()
}

// The worker has checked its name before the first try, but the second one comes after a rename.
// A question about the pause that got no answer must not pass for "not renamed".
func TestARetryStopsAfterARename(t *testing.T) {
	for _, unanswered := range []error{nil, yekbar.ErrUnavailable, yekbar.ErrTransient, context.Canceled} {
		t.Run(fmt.Sprint(unanswered), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				publish(t, l.broker, messages(1)...)
				r := &faultyHandler{fails: func(*yekbar.Message) error { return yekbar.ErrTransient }}
				var config yekbar.Config
				config.Retry.Min, config.Retry.Max = time.Minute, time.Minute
				old := l.start(r.handle, config, worker.Config{})
				runFor(time.Second)
				r.repaired.Store(true)
				if unanswered != nil {
					old.db.pauseFails.Store(&unanswered)
				}
				if err := l.store.Register(t.Context(), storage.Registration{Consumer: "stock", FormerNames: []string{"inventory"}}); err != nil {
					t.Fatal(err)
				}
				renamed, err := yekbar.NewConsumer("stock", l.store, applyAll, yekbar.Config{})
				if err == nil {
					_, err = renamed.Process(t.Context(), messages(1)[0])
				}
				runFor(2 * time.Minute)
				if err := errors.Join(err, l.appliedOnce(ids(messages(1))...)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
