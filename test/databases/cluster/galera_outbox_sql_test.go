package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
)

func (g galera) testOrderedSQL(t *testing.T) {
	shops, _ := g.newShops(t)
	check(t, shops[0].store.InstallOutboxSQL(t.Context()))
	const ordered = `CALL yekbar_outbox_add('orders', 'ann', '', '{"ordered": true}')`
	shops[1].exec(t, "CREATE TRIGGER sold AFTER INSERT ON sales FOR EACH ROW "+ordered)

	// overtake sends a statement to another node during the first run of a transaction. If the
	// transaction loses to it, InTx runs it again.
	overtake := func(statement string, wantRuns int) {
		runs := 0
		check(t, shops[0].store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			err := must.Get(outbox.New(shops[0].store, outbox.Config{})).AddOrdered(ctx, tx, &yekbar.Message{Topic: "orders", OrderingKey: "ann"})
			runs++
			if runs == 1 {
				shops[1].exec(t, statement)
			}
			return err
		}))
		if min(runs, 2) != wantRuns {
			t.Errorf("the transaction that %s has overtaken ran %d times, want %d", statement, runs, wantRuns)
		}
	}
	overtake("CALL yekbar_outbox_add('orders', 'ann', '', NULL)", 1)
	overtake(insertSale("a"), 2)
	overtake("BEGIN NOT ATOMIC START TRANSACTION; "+ordered+"; COMMIT; END", 2)

	if _, err := shops[1].db.Exec(ordered); !strings.Contains(fmt.Sprint(err), "needs a transaction") {
		t.Errorf("in autocommit: got %v, want a refusal", err)
	}
	shops[2].await(t, "SELECT COUNT(*) = 6 FROM yekbar_outbox_messages")
}
