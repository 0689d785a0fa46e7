package coretest

import (
	"context"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A handler calls another consumer with a time limit of its own. The caller of the outer consumer
// has not given up, so the failure counts, and concerns no other message of the batch.
func TestAHandlerThatGivesUpOnAnotherConsumerHasFailed(t *testing.T) {
	store := memtest.New()
	bill := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error { return tx.Put(m.Topic, m.Payload) }
	billing := must.Get(yekbar.NewConsumer("billing", store, bill, yekbar.Config{}))
	inventory := must.Get(yekbar.NewBatchConsumer("inventory", store, func(ctx context.Context, _ *memstore.Tx, ms []*yekbar.Message) error {
		if ms[0].ID != "slow" {
			return nil
		}
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_, err := billing.Process(ended, ms[0])
		return err
	}, yekbar.Config{}))

	results := inventory.ProcessBatch(t.Context(), []*yekbar.Message{message("slow"), message("other")})
	if err := results[0].Err; !errors.Is(err, context.Canceled) || !yekbar.CountsAsAttempt(err) {
		t.Errorf("the failed message has the error %v, want a cancellation that counts as an attempt", err)
	}
	if results[1].Err != nil {
		t.Errorf("the other message has failed too: %v", results[1].Err)
	}
}

func TestAConflictOfAHandlerStaysAConflictError(t *testing.T) {
	conflict := &yekbar.ConflictError{Consumer: "charge", MessageID: "order-1"}
	fail := func(context.Context, *fakeTx, *yekbar.Message) error { return conflict }
	failInStatements := func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) { return nil, conflict }

	for name, c := range map[string]*yekbar.Consumer[*fakeTx]{
		"Handler":          consumer(t, newFakeStore(), fail, yekbar.Config{}),
		"StatementHandler": must.Get(yekbar.NewStatementConsumer("inventory", statementStore{newFakeStore()}, failInStatements, yekbar.Config{})),
	} {
		_, err := c.Process(t.Context(), message("1"))
		var got *yekbar.ConflictError
		if !errors.As(err, &got) || got != conflict || !yekbar.IsPermanent(err) {
			t.Errorf("%s: the error is %v, want the handler's conflict, which is permanent", name, err)
		}
		if mark.HasOwn[*yekbar.ConflictError](err) {
			t.Errorf("%s: a worker would take the handler's conflict for that of the message", name)
		}
	}
}
