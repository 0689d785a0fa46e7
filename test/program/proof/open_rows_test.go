package proof_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	twoRows = "SELECT 1 UNION ALL SELECT 2"
	rowsAt  = `rows are still open at proof_test\.\S+ \(open_rows_test\.go:\d+\)`
)

// handle processes these messages in one batch, and returns their errors.
func (s shop[Tx]) handle(t *testing.T, h func(context.Context, Tx) error, ids ...string) (err error) {
	consumer := must.Get(yekbar.NewConsumer("inventory", s.store, func(ctx context.Context, tx Tx, _ *yekbar.Message) error {
		return h(ctx, tx)
	}, yekbar.Config{Timeout: 30 * time.Second}))
	var ms []*yekbar.Message
	for _, id := range ids {
		ms = append(ms, &yekbar.Message{ID: id})
	}
	for _, r := range consumer.ProcessBatch(t.Context(), ms) {
		err = errors.Join(err, r.Err)
	}
	return err
}

func wantOpenRows(t *testing.T, name string, err error, pattern string) {
	t.Helper()
	text := fmt.Sprint(err)
	if !yekbar.CountsAsAttempt(err) || len(regexp.MustCompile(pattern).FindAllString(text, -1)) != 1 || strings.Contains(text, "unavailable") {
		t.Errorf("%s: got %v, want the message's failure, once with %s", name, err, pattern)
	}
}

func whileReading(query string, do func(context.Context, *sql.Tx) error) func(context.Context, *sql.Tx) error {
	return func(ctx context.Context, tx *sql.Tx) error {
		rows, err := tx.QueryContext(ctx, query)
		if err != nil {
			return err
		}
		defer rows.Close()
		rows.Next()
		return errors.Join(do(ctx, tx), rows.Err())
	}
}

func bookInSQLTx(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, book)
	return err
}

func TestOpenRowsOfSQLStoreAreTheMessagesFailure(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		s := sqlShop(t, d, true)
		check(t, s.pool.exec(t.Context(), "CREATE TABLE booked (n VARCHAR(9))"))
		box := must.Get(outbox.New(s.store, outbox.Config{}))
		unscanned := func(query string) func(context.Context, *sql.Tx) error {
			return func(ctx context.Context, tx *sql.Tx) error {
				tx.QueryRowContext(ctx, query)
				return bookInSQLTx(ctx, tx)
			}
		}
		for name, h := range map[string]func(context.Context, *sql.Tx) error{
			"a write":          whileReading(twoRows, bookInSQLTx),
			"the only row":     whileReading("SELECT 1", bookInSQLTx),
			"an unscanned row": unscanned("SELECT 1"),
			"a query": whileReading(twoRows, func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(ctx, "SELECT 1").Scan(new(int))
			}),
			"the outbox": whileReading(twoRows, func(ctx context.Context, tx *sql.Tx) error {
				return box.Add(ctx, tx, &yekbar.Message{Topic: "stock"})
			}),
			"an ignored error": whileReading(twoRows, func(ctx context.Context, tx *sql.Tx) error {
				_ = bookInSQLTx(ctx, tx)
				return nil
			}),
			"a replaced error": whileReading(twoRows, func(ctx context.Context, tx *sql.Tx) error {
				if bookInSQLTx(ctx, tx) != nil {
					return errors.New("not booked")
				}
				return nil
			}),
			"a prepared statement": func(ctx context.Context, tx *sql.Tx) error {
				stmt := must.Get(tx.PrepareContext(ctx, book))
				defer stmt.Close()
				return whileReading(twoRows, func(ctx context.Context, _ *sql.Tx) error {
					_, err := stmt.ExecContext(ctx)
					return err
				})(ctx, tx)
			},
		} {
			if err := s.handle(t, h, name); d.Dialect != sqlstore.SQLite {
				wantOpenRows(t, name, err, rowsAt)
			} else if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}

		for name, h := range map[string]func(context.Context, *sql.Tx) error{
			"a write by QueryRow": unscanned(book),
			"no rows":             unscanned("SELECT n FROM booked WHERE n = 'none'"),
			"left open": func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(context.WithoutCancel(ctx), twoRows).Err()
			},
			"the DB of an ORM": func(ctx context.Context, tx *sql.Tx) error {
				sqlstore.DB(ctx, tx).QueryRowContext(ctx, twoRows)
				return bookInSQLTx(ctx, tx)
			},
		} {
			if err := errors.Join(s.handle(t, h, name), s.handle(t, h, name+" 1", name+" 2")); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}

		// The handler's context ends when it returns. The driver may close its connection then.
		leave := func(ctx context.Context, tx *sql.Tx) error { return tx.QueryRowContext(ctx, twoRows).Err() }
		if err := s.handle(t, leave, "cancelled"); err != nil {
			wantOpenRows(t, "cancelled", err, rowsAt)
		}
	})
}

func TestOpenRowsWithoutTheGuardAreTheMessagesFailure(t *testing.T) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "pq"}, func(t *testing.T, d drivers.Driver) {
		s := sqlShop(t, d, false)
		box := must.Get(outbox.New(s.store, outbox.Config{}))
		for name, h := range map[string]func(context.Context, *sql.Tx) error{
			"a write": whileReading(twoRows, bookInSQLTx),
			"the outbox": whileReading(twoRows, func(ctx context.Context, tx *sql.Tx) error {
				return box.Add(ctx, tx, &yekbar.Message{Topic: "stock"})
			}),
			"left open": func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(context.WithoutCancel(ctx), twoRows).Err()
			},
		} {
			wantOpenRows(t, name, s.handle(t, h, name), "rows are still open")
		}
	})
}

func TestAnOutageWithOpenRowsCostsNoAttempt(t *testing.T) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "pq"}, func(t *testing.T, d drivers.Driver) {
		for _, guarded := range []bool{true, false} {
			_, err := sqlShop(t, d, guarded).store.Attempt(t.Context(), []yekbar.Claim{{Consumer: "inventory", MessageID: "1"}}, func(ctx context.Context, tx *sql.Tx, _ []int) error {
				return tx.QueryRowContext(context.WithoutCancel(ctx), "SELECT n = 3 AND pg_terminate_backend(pg_backend_pid()) AND pg_sleep(9) IS NULL FROM generate_series(1, 3) n").Err()
			})
			if !errors.Is(err, yekbar.ErrUnavailable) {
				t.Errorf("guarded %t: got %v, want an outage", guarded, err)
			}
		}
	})
}

func TestOpenRowsOfPgxStoreAreTheMessagesFailure(t *testing.T) {
	t.Parallel()
	s := pgxShop(t, servers.PostgreSQL(t), pgx.QueryExecModeCacheStatement)
	write := func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, book)
		return err
	}
	reading := func(do func(context.Context, pgx.Tx) error) func(context.Context, pgx.Tx) error {
		return func(ctx context.Context, tx pgx.Tx) error {
			rows, _ := tx.Query(ctx, twoRows) // ForEachRow returns the error
			_, err := pgx.ForEachRow(rows, []any{nil}, func() error { return do(ctx, tx) })
			return err
		}
	}
	for name, h := range map[string]func(context.Context, pgx.Tx) error{
		"a write": reading(write),
		"a query": reading(func(ctx context.Context, tx pgx.Tx) error { return tx.QueryRow(ctx, "SELECT 1").Scan(nil) }),
		"a batch": reading(func(ctx context.Context, tx pgx.Tx) error { return tx.SendBatch(ctx, &pgx.Batch{}).Close() }),
		"an ignored error": reading(func(ctx context.Context, tx pgx.Tx) error {
			_ = write(ctx, tx)
			return nil
		}),
		"a claim": reading(func(ctx context.Context, tx pgx.Tx) error {
			_, err := must.Get(s.store.Bind(tx)).Claim(ctx, yekbar.Claim{Consumer: "other", MessageID: "1"})
			return err
		}),
		"an unscanned row": func(ctx context.Context, tx pgx.Tx) error {
			tx.QueryRow(ctx, "SELECT 1")
			return write(ctx, tx)
		},
		"a row left open": func(ctx context.Context, tx pgx.Tx) error {
			must.Get(tx.Begin(ctx)).QueryRow(ctx, "SELECT 1")
			return nil
		},
		"a batch left open": func(ctx context.Context, tx pgx.Tx) error {
			b := &pgx.Batch{}
			b.Queue("SELECT 1")
			tx.SendBatch(ctx, b)
			return nil
		},
	} {
		wantOpenRows(t, name, s.handle(t, h, name), rowsAt)
	}

	// The messages wait for COMMIT. That also works for the first one of a process.
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	check(t, s.handle(t, reading(func(ctx context.Context, tx pgx.Tx) error {
		return box.Add(ctx, tx, &yekbar.Message{Topic: "stock"})
	}), "the outbox"))
}
