package cluster_test

import (
	"context"
	"database/sql"
	"errors"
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
	overtake := func(statement string) error {
		return shops[0].store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			check(t, must.Get(outbox.New(shops[0].store, outbox.Config{})).AddOrdered(ctx, tx, &yekbar.Message{Topic: "orders", OrderingKey: "ann"}))
			shops[1].exec(t, statement)
			return nil
		})
	}
	check(t, overtake("CALL yekbar_outbox_add('orders', 'ann', '', NULL)"))
	for _, statement := range []string{insertSale("a"), "BEGIN NOT ATOMIC START TRANSACTION; " + ordered + "; COMMIT; END"} {
		if err := overtake(statement); !errors.Is(err, yekbar.ErrTransient) {
			t.Errorf("the transaction that %s has overtaken got %v, want a transient error", statement, err)
		}
	}
	if _, err := shops[1].db.Exec(ordered); !strings.Contains(fmt.Sprint(err), "needs a transaction") {
		t.Errorf("in autocommit: got %v, want a refusal", err)
	}
	shops[2].await(t, "SELECT COUNT(*) = 4 FROM yekbar_outbox_messages")
}
