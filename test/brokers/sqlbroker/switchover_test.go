package sqlbroker_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
)

// After a switchover, the open connections lead to a standby, and new ones to the new primary.
func TestSwitchover(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"pgx", "pq", "mysql"} {
		t.Run(name, func(t *testing.T) {
			d := firstDriver(name)
			d.checkSwitchover(t, d.migrated(t, d.newDatabase(t)))
		})
	}

	t.Run("a pool of pgx", func(t *testing.T) {
		d := firstDriver("pgx")
		dsn := d.newDatabase(t)
		d.migrated(t, dsn)
		pool := must.Get(pgxpool.New(t.Context(), dsn+"&pool_max_conns=1"))
		t.Cleanup(pool.Close)
		d.checkSwitchover(t, stdlib.OpenDBFromPool(pool))
	})
}

func (d driver) checkSwitchover(t *testing.T, db *sql.DB) {
	db.SetMaxOpenConns(1)
	b := d.newBroker(t, db)
	publish(t, b, "orders", 2)
	source := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", Lease: time.Hour})

	readOnly := "SET SESSION TRANSACTION READ ONLY"
	if d.dialect == schema.PostgreSQL {
		readOnly = "SET default_transaction_read_only = on"
	}
	var received []broker.Delivery
	receive := func(ctx context.Context) (err error) {
		received, err = source.Receive(ctx, 1)
		return err
	}
	check := func(what string, wantOutage bool, call func(context.Context) error) {
		t.Helper()
		execute(t, db, readOnly)
		err := call(t.Context())
		if !errors.Is(err, yekbar.ErrEnvironment) || errors.Is(err, broker.ErrOutage) != wantOutage {
			t.Errorf("%s on a standby: error %v; want an outage: %v", what, err, wantOutage)
		}
		if err := call(t.Context()); err != nil {
			t.Fatalf("%s has not left the standby: %v", what, err)
		}
	}

	check("the first Receive", false, receive)
	check("a later Receive", true, receive)
	check("Ack", true, received[0].Ack)
	check("Publish", true, func(ctx context.Context) error {
		return newPublisher(t, b).Publish(ctx, []*yekbar.Message{{ID: "late", Topic: "orders"}})
	})
}
