package service_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

func TestABatchHandlerGetsBatchesAndIsObserved(t *testing.T) {
	for wantLargest, config := range map[int]worker.Config{
		100: {Concurrency: 1},
		7:   {Concurrency: 1, Batch: 7},
	} {
		synctest.Test(t, func(t *testing.T) {
			var observer recorder
			l := newLab(t, service.Config{Observer: &observer})
			for i := range 250 {
				l.ok(l.broker.Publisher().Publish(t.Context(), []*yekbar.Message{{Topic: "orders", ID: fmt.Sprint("order-", i)}}))
			}

			sizes := []int{0}
			l.ConsumeBatches("archive", l.broker.Source("orders"), func(_ context.Context, _ tx, batch []*yekbar.Message) error {
				sizes = append(sizes, len(batch))
				return nil
			}, config)
			stop, result := l.start()
			synctest.Wait()
			stop()
			l.ok(result())

			if slices.Max(sizes) != wantLargest {
				t.Errorf("the batches have the sizes %v, want up to %d", sizes[1:], wantLargest)
			}
			if got := observer.String(); got != "process archive, settle archive, watched 1 false" {
				t.Errorf("the observer saw: %s", got)
			}
		})
	}
}

// A statementStore says that it runs statements, which memstore doesn't.
type statementStore struct{ yekbar.Store[tx] }

func (s statementStore) Unwrap() any { return s.Store }

func (statementStore) AttemptStatements(context.Context, []yekbar.Claim, [][]yekbar.Statement) ([]yekbar.Claimed, error) {
	return nil, errors.ErrUnsupported
}

func TestEachKindOfHandlerGetsTheServicesLoggerAndObserver(t *testing.T) {
	l := newLab(t, service.Config{})
	log := &countingHandler{Handler: slog.DiscardHandler}
	observer := new(recorder)
	app := service.New[tx](statementStore{l.store}, service.Config{Logger: slog.New(log), Observer: observer})

	batches := app.ConsumeBatches("batches", nil, func(context.Context, tx, []*yekbar.Message) error { return nil })
	statements := app.ConsumeStatements("statements", nil, func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) {
		return nil, nil
	})
	if err := app.Err(); err != nil {
		t.Fatal(err)
	}

	for _, consumer := range []*yekbar.Consumer[tx]{batches, statements} {
		before := log.asked
		consumer.Config().Logger.Info("a line")
		if log.asked == before {
			t.Errorf("consumer %q lacks the service's logger", consumer.Name())
		}
		_, _ = consumer.Process(t.Context(), &yekbar.Message{ID: "1"}) // a failure is observed too
	}
	if got := observer.String(); got != "process batches, process statements" {
		t.Errorf("the observer saw: %s", got)
	}
}

// A countingHandler counts the lines that it is offered.
type countingHandler struct {
	slog.Handler
	asked int
}

func (h *countingHandler) Enabled(context.Context, slog.Level) bool {
	h.asked++
	return false
}

func (h *countingHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
