package recovering_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// wantLosses expects a status with one loss for each text.
func (s *till) wantLosses(texts ...string) {
	s.Helper()
	got := must.Get(s.operator().Status(s.Context(), operate.StatusOptions{})).Losses
	if len(got) != len(texts) {
		s.Fatalf("the losses are %v, want %q", got, texts)
	}
	for i, l := range got {
		s.says(l.Text, texts[i])
		s.says(l.Mend, "--loss")
	}
}

// loseUnread lets the broker remove n orders while no worker runs.
func (s *till) loseUnread(n int) {
	s.stop()
	s.order(n)
	s.broker.Trim("orders", 0)
}

func (s *till) confirmLoss() { s.ok(apply(s.operator().PlanConfirmLoss(s.Context(), "orders"))) }

// A refusingLog is a store whose audit log can refuse entries.
type refusingLog struct {
	*memtest.Store
	err atomic.Pointer[error]
}

func (r *refusingLog) Record(ctx context.Context, e yekbar.AuditEntry) error {
	if err := r.err.Load(); err != nil {
		return *err
	}
	return r.Store.Record(ctx, e)
}

// startWorker replaces all parts by one worker of the orders, and gives it time.
func (s *till) startWorker(store yekbar.Store[*memstore.Tx], name string, formerNames ...string) *worker.Worker {
	s.stop()
	c := must.Get(yekbar.NewConsumer(name, store, func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, yekbar.Config{}))
	w := must.Get(worker.New(s.broker.Source("orders"), c, worker.Config{Logger: unlogged, FormerNames: formerNames}))
	s.stop = s.beside(func(ctx context.Context) { _ = w.Run(ctx) })
	s.pass(time.Minute)
	return w
}

func (s *till) wantGauge(w *worker.Worker, want int) {
	s.Helper()
	s.pass(time.Minute)
	if got := w.Stats().OpenLosses; got != want {
		s.Errorf("the worker counts %d open losses, want %d", got, want)
	}
}

func TestALossLastsUntilItIsConfirmed(t *testing.T) {
	withTill(t, "restart, rewritten settings and rename", func(s *till) {
		s.startWorker(s.store, "orders")
		s.order(2)
		s.broker.Trim("orders", 0)
		s.loseUnread(3)
		s.wantGauge(s.startWorker(s.store, "orders"), 1)

		must.Succeed(s, s.store.ChangeSettings(s.Context(), "orders", func(s *settings.Settings, _ time.Time) { *s = settings.Settings{} }))
		w := s.startWorker(s.store, "sales", "orders")
		s.wantGauge(w, 1)
		s.wantLosses("orders has lost messages of orders, at the offsets 2 to 4")

		s.confirmLoss()
		s.wantGauge(w, 0)
		s.wantLosses()
		if _, err := s.operator().PlanConfirmLoss(s.Context(), "orders"); err == nil {
			s.Error("a loss can be confirmed twice")
		}
	})
	withTill(t, "a loss that the person has not seen", func(s *till) {
		s.loseUnread(2)
		s.startWorker(s.store, "orders")
		plan, err := s.operator().PlanConfirmLoss(s.Context(), "orders")
		s.loseUnread(1)
		s.startWorker(s.store, "orders")
		s.ok(apply(plan, err))
		s.wantLosses("at offset 2")
	})
	withTill(t, "losses without end", func(s *till) {
		for range losses.MostOpen + 2 {
			s.loseUnread(1)
			s.startWorker(s.store, "orders")
		}
		s.wantLosses(append(make([]string, losses.MostOpen-1), "Later losses")...)
	})
}

func TestALossThatCannotBeStored(t *testing.T) {
	withTill(t, "the worker ends in an outage", func(s *till) {
		store := &refusingLog{Store: s.store}
		store.err.Store(&yekbar.ErrUnavailable)
		s.loseUnread(3)
		s.startWorker(store, "orders")
		s.startWorker(s.store, "orders")
		s.wantLosses("0 to 2")
	})
	withTill(t, "a right is missing", func(s *till) {
		store, denied := &refusingLog{Store: s.store}, errors.New("permission denied")
		store.err.Store(&denied)
		s.loseUnread(3)
		w := s.startWorker(store, "orders")
		s.order(1)
		s.wantGauge(w, 1)
		s.says(fmt.Sprint(w.Health()), "permission denied")
		if w.Stats().Applied != 1 {
			s.Error("the worker doesn't go on")
		}

		store.err.Store(nil)
		s.wantGauge(w, 1)
		s.wantLosses("0 to 2")
		must.Succeed(s, w.Health())
	})
}

func TestRecoverAndRewindNameMissingOffsets(t *testing.T) {
	withTill(t, "recover", func(s *till) {
		s.lose()
		s.broker.Trim("orders", 1)
		s.says(s.ok(must.Get(recovering.PlanBegin(s.Context(), s.operator(), s.options)).Preview(s.Context(), onCall)), "at offset 2")
		s.wantLosses()

		s.says(s.ok(s.begin()), "at offset 2")
		s.wantLosses("at offset 2")
		s.start()
		s.says(s.ok(s.finish()), "at offset 2")
		s.says(s.ok(s.finish()), "at offset 2")
		s.wantLosses("at offset 2")
	})
	withTill(t, "confirmed before a worker finds it", func(s *till) {
		s.lose()
		s.broker.Trim("orders", 0)
		s.ok(s.begin())
		s.confirmLoss()
		s.start()
		s.ok(s.finish())
		s.wantLosses()
	})
	withTill(t, "a rewind to messages that were handled", func(s *till) {
		s.start()
		s.order(4)
		s.stop()
		s.broker.Trim("orders", 1)
		options := recovering.RewindOptions{Broker: s.broker.Source("orders").(broker.Positioner), To: map[string]string{"orders": "0"}}
		s.says(s.ok(apply(recovering.PlanRewind(s.Context(), s.operator(), "orders", options))), "can't be rewound to messages of orders, at the offsets 0 to 2")
		s.start()
		s.order(1)
		s.wantLosses()
	})
}
