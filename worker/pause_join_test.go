package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A pauseDenyingStore stands for a database user who may not write the audit log.
type pauseDenyingStore struct{ *memtest.Store }

func (pauseDenyingStore) SetPaused(context.Context, string, bool, yekbar.Actor) error {
	return errors.New("INSERT command denied")
}

// An emptySubscription delivers nothing.
type emptySubscription string

func (s emptySubscription) Capabilities() broker.Capabilities {
	return broker.Capabilities{Subscription: string(s)}
}

func (emptySubscription) Close(context.Context) error { return nil }

func (emptySubscription) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// runOneParked runs a worker for a minute, with one message that is due.
func runOneParked(t *testing.T, store yekbar.Store[*memstore.Tx], subscription string) (calls int, err error) {
	t.Helper()
	count := func(context.Context, *memstore.Tx, *yekbar.Message) error {
		calls++
		return nil
	}
	consumer, err := yekbar.NewConsumer("charge", store, count, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(emptySubscription(subscription), consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	due := &yekbar.HeldMessage{
		Consumer:  "charge",
		MessageID: "1",
		Message:   yekbar.Message{ID: "1"},
		State:     yekbar.StateParked,
		Reason:    yekbar.ReasonDelayed,
	}
	if _, err := whole.Backend(store).Hold(t.Context(), due, storage.AnyVersion); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = w.Run(ctx)
	return calls, err
}

// During a recovery, an effect that ran on would repeat calls that the database has forgotten.
func TestAWorkerThatCannotJoinAPauseDoesNotStart(t *testing.T) {
	for command, subscription := range map[recovery.Subject]string{recovery.Recover: recovery.Effects, recovery.PauseAll: "orders"} {
		storeAt := func(t *testing.T, stage recovery.Stage) *memtest.Store {
			store := memtest.New()
			if err := command.Write(t.Context(), store, recovery.State{Stage: stage}, yekbar.Actor{Name: "operator", Reason: "test"}); err != nil {
				t.Fatal(err)
			}
			return store
		}

		t.Run(string(command), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := storeAt(t, recovery.Begun)
				calls, err := runOneParked(t, pauseDenyingStore{store}, subscription)
				if calls > 0 || !errors.Is(err, recovery.ErrNotPaused) || !strings.Contains(err.Error(), "let the worker write") {
					t.Fatalf("without the right: %d calls, and Run returns %v; want none, and a refusal", calls, err)
				}

				if calls, err := runOneParked(t, store, subscription); calls > 0 || err != nil {
					t.Errorf("with the right: %d calls, and Run returns %v; want a paused worker", calls, err)
				}

				finished := pauseDenyingStore{storeAt(t, recovery.Finished)}
				if calls, err := runOneParked(t, finished, subscription); calls != 1 || err != nil {
					t.Errorf("after the pause, without the right: %d calls, and Run returns %v; want one call", calls, err)
				}
			})
		})
	}
}
