package yekbartest

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func TestResetOfMemstore(t *testing.T) {
	ctx, store := t.Context(), memtest.New()
	box := must.Get(outbox.New(store, outbox.Config{}))
	consumer := must.Get(yekbar.NewConsumer("orders", store, func(ctx context.Context, tx *memstore.Tx, _ *yekbar.Message) error {
		sales, _ := tx.Get("sales")
		return errors.Join(tx.Put("sales", append(sales, 'x')), box.Add(ctx, tx, &yekbar.Message{Topic: "receipts"}))
	}, yekbar.Config{}))

	var lastEntry int64
	for range 2 {
		must.Get(consumer.Process(ctx, &yekbar.Message{ID: "a"}))
		must.Succeed(t, store.SetPaused(ctx, "orders", true, yekbar.Actor{Name: "ada", Reason: "lunch"}), store.PauseRelays(ctx, true))

		Reset(t, store)

		entries := 0
		for entry, err := range store.Audit(ctx, yekbar.AuditFilter{}) {
			if err != nil || entry.Action != audit.Reset || entry.ID <= lastEntry {
				t.Fatalf("the audit log has %+v, %v", entry, err)
			}
			lastEntry = entry.ID
			entries++
		}
		_, paused, err := store.Paused(ctx, "orders")
		must.Succeed(t, err)
		lanes := must.Get(store.OutboxQueue().Lease(ctx, "relay", nil, time.Hour)).Lanes
		waiting := must.Get(store.OutboxQueue().Next(ctx, lanes, 0, 1)).Rows
		if entries != 1 || paused || len(lanes) != outboxtable.Lanes || len(waiting) > 0 {
			t.Errorf("%d entries, paused: %t, %d lanes, %d outgoing messages", entries, paused, len(lanes), len(waiting))
		}
	}

	if sales, _ := store.Get("sales"); string(sales) != "xx" {
		t.Errorf("the sales are %q, want one before each reset", sales)
	}
}

func TestResetRefusesWhatIsNoStore(t *testing.T) {
	for _, store := range []any{nil, new(sql.DB)} {
		if err := reset(t.Context(), store, yekbar.Actor{}); err == nil || !strings.Contains(err.Error(), "is no store") {
			t.Errorf("%T: %v", store, err)
		}
	}
}
