package pgxstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// All methods of pgx.Tx work in a handler.
func TestPgxStoreTxMethods(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		var kept pgx.Tx
		var oid uint32
		_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			kept = tx
			n, err := tx.CopyFrom(ctx, pgx.Identifier{"stock"}, []string{"sku", "units"}, pgx.CopyFromRows([][]any{{"salt", 1}, {"oil", 2}}))
			if err != nil || n != 2 {
				return errors.Join(err, errors.New("CopyFrom"))
			}
			if _, err := tx.Prepare(ctx, "look", "SELECT units FROM stock WHERE sku = $1"); err != nil {
				return err
			}
			var units int
			if err := tx.QueryRow(ctx, "look", "oil").Scan(&units); err != nil || units != 2 {
				return errors.Join(err, errors.New("QueryRow of a prepared statement"))
			}
			if err := tx.QueryRow(ctx, "SELECT units FROM stock WHERE sku = $1", "none").Scan(&units); !errors.Is(err, pgx.ErrNoRows) {
				return errors.Join(err, errors.New("QueryRow without rows"))
			}
			rows, err := tx.Query(ctx, "SELECT sku FROM stock WHERE sku <> @sku ORDER BY sku", pgx.NamedArgs{"sku": "oil"})
			if err != nil {
				return err
			}
			skus, err := pgx.CollectRows(rows, pgx.RowTo[string])
			if err != nil || strings.Join(skus, " ") != "salt tea" {
				return errors.Join(err, errors.New("Query: "+strings.Join(skus, " ")))
			}
			b := &pgx.Batch{}
			b.Queue("UPDATE stock SET units = units + 1 WHERE sku = $1", "oil")
			b.Queue("SELECT units FROM stock WHERE sku = $1", "oil").QueryRow(func(row pgx.Row) error { return row.Scan(&units) })
			if err := tx.SendBatch(ctx, b).Close(); err != nil || units != 3 {
				return errors.Join(err, errors.New("SendBatch"))
			}
			lo := tx.LargeObjects()
			if oid, err = lo.Create(ctx, 0); err != nil {
				return err
			}
			o, err := lo.Open(ctx, oid, pgx.LargeObjectModeWrite|pgx.LargeObjectModeRead)
			if err != nil {
				return err
			}
			if _, err := o.Write([]byte("large")); err != nil {
				return err
			}
			if _, err := o.Seek(0, io.SeekStart); err != nil {
				return err
			}
			if got, err := io.ReadAll(io.LimitReader(o, 5)); err != nil || string(got) != "large" {
				return errors.Join(err, errors.New("LargeObjects"))
			}
			if tx.Conn() == nil {
				return errors.New("Conn")
			}
			return takeOne(ctx, tx, nil)
		})
		if err != nil {
			t.Fatal(err)
		}
		s.wantStored(1)
		if s.number("SELECT count(*) FROM pg_largeobject_metadata WHERE oid = $1", oid) != 1 {
			t.Error("the large object was not stored")
		}
		lo := kept.LargeObjects()
		if _, err := lo.Create(t.Context(), 0); !errors.Is(err, pgx.ErrTxClosed) {
			t.Errorf("a large object after the handler has returned: %v", err)
		}
		for name, use := range txUses {
			if err := use(t.Context(), kept); !errors.Is(err, yekbar.ErrTxDone) {
				t.Errorf("%s after the handler has returned: %v", name, err)
			}
		}
	})
}

// txUses are the methods of pgx.Tx that use the connection.
var txUses = map[string]func(context.Context, pgx.Tx) error{
	"Exec":  func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Exec(ctx, "SELECT 1"); return err },
	"Query": func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Query(ctx, "SELECT 1"); return err },
	"QueryRow": func(ctx context.Context, tx pgx.Tx) error {
		var n int
		return tx.QueryRow(ctx, "SELECT 1").Scan(&n)
	},
	"Begin":    func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Begin(ctx); return err },
	"Prepare":  func(ctx context.Context, tx pgx.Tx) error { _, err := tx.Prepare(ctx, "x", "SELECT 1"); return err },
	"Commit":   func(ctx context.Context, tx pgx.Tx) error { return tx.Commit(ctx) },
	"Rollback": func(ctx context.Context, tx pgx.Tx) error { return tx.Rollback(ctx) },
	"SendBatch": func(ctx context.Context, tx pgx.Tx) error {
		b := &pgx.Batch{}
		b.Queue("SELECT 1")
		return tx.SendBatch(ctx, b).Close()
	},
	"CopyFrom": func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.CopyFrom(ctx, pgx.Identifier{"stock"}, []string{"sku"}, pgx.CopyFromRows(nil))
		return err
	},
	"Queue": func(ctx context.Context, tx pgx.Tx) error {
		return pgxstore.Queue(ctx, tx, yekbar.Statement{SQL: "SELECT 1"})
	},
}

// If a handler returns while its transaction is in use, the store doesn't
// commit, and closes the connection.
func TestPgxStoreTxInUseAtTheEnd(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.MaxConns = 1 })
	stray := make(chan error, 1)
	for name, leave := range map[string]func(ctx context.Context, tx pgx.Tx) error{
		"rows": func(ctx context.Context, tx pgx.Tx) error {
			rows, err := tx.Query(ctx, "SELECT generate_series(1, 100000)")
			if err == nil {
				rows.Next()
			}
			return err
		},
		"a row that was not scanned": func(ctx context.Context, tx pgx.Tx) error { tx.QueryRow(ctx, "SELECT 1"); return nil },
		"a batch": func(ctx context.Context, tx pgx.Tx) error {
			b := &pgx.Batch{}
			b.Queue("SELECT 1")
			tx.SendBatch(ctx, b)
			return nil
		},
		"a goroutine": func(ctx context.Context, tx pgx.Tx) error {
			go func() {
				_, err := tx.Exec(context.WithoutCancel(ctx), "SELECT pg_sleep(60)")
				stray <- err
			}()
			s.waitFor("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep(60)%' AND state = 'active' AND datname = current_database()", 1)
			return nil
		},
	} {
		_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			return errors.Join(takeOne(ctx, tx, nil), leave(ctx, tx))
		})
		if err == nil || !yekbar.CountsAsAttempt(err) {
			t.Errorf("%s: %v", name, err)
		}
		s.wantStored(0)
	}
	if err := <-stray; err == nil {
		t.Error("the goroutine's statement succeeded")
	}
	if got, err := s.store.Attempt(t.Context(), shopClaim("m-1"), takeOne); err != nil || !got[0].Fresh {
		t.Errorf("%+v, %v", got, err)
	}
	s.wantStored(1)
}

// Many users of pgx write a deferred Rollback. In a handler it makes every
// message fail. The messages must not become dead for that, and Health must say
// which line to delete.
func TestPgxStoreDeferredRollbackInEveryHandler(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	consumer, err := yekbar.NewConsumer("shop", s.store, func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		defer tx.Rollback(ctx) //nolint:errcheck // as in many programs
		return takeOne(ctx, tx, nil)
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	b := membroker.New(membroker.Config{})
	for i := range 200 {
		if err := b.Publisher().Publish(t.Context(), []*yekbar.Message{{ID: fmt.Sprint(i), Topic: "orders"}}); err != nil {
			t.Fatal(err)
		}
	}
	w, err := worker.New(b.Source("orders"), consumer, worker.Config{MaxAttempts: 2, Backoff: yekbar.Backoff{Min: time.Second}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	for w.Health() == nil && ctx.Err() == nil {
		<-time.After(time.Millisecond)
	}
	if err := w.Health(); !errors.Is(err, yekbar.ErrBoundary) || !strings.Contains(err.Error(), "Delete that line") {
		t.Errorf("Health: %v", err)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if s := w.Stats(); s.Applied != 0 || s.SetAside != 0 {
		t.Errorf("%d messages took effect and %d are dead, want none", s.Applied, s.SetAside)
	}
	if n := s.number("SELECT 100 - units FROM stock WHERE sku = 'tea'"); n != 0 {
		t.Errorf("%d units were taken, want none", n)
	}
}
