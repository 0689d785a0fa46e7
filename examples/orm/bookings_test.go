package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

var errLater = errors.New("a later step has failed")

// A ledger is a shop with a table of bookings.
type ledger struct {
	dialect sqlstore.Dialect
	pool    *sql.DB
	other   *sql.DB // the same database without a guard, as a library opens it for a replica
	store   *sqlstore.Store
}

func onEachDatabase(t *testing.T, test func(*testing.T, ledger)) {
	t.Parallel()
	for _, d := range databases() {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			test(t, newLedger(t, d))
		})
	}
}

func newLedger(t *testing.T, d database) ledger {
	driver, dsn := newDatabase(t, d)
	l := ledger{dialect: d.dialect, other: must(sql.Open(driver, dsn))}
	t.Cleanup(func() { l.other.Close() })
	l.pool, l.store = openShop(t, d.dialect, driver, dsn)
	must(l.pool.Exec(`CREATE TABLE bookings (id VARCHAR(40) PRIMARY KEY, parent_id VARCHAR(40), deleted_at TIMESTAMP NULL)`))
	return l
}

// state returns the IDs of the bookings, and the stock if it has changed.
func (l ledger) state() string {
	rows := must(l.pool.Query(`SELECT id FROM bookings WHERE deleted_at IS NULL UNION ALL SELECT id FROM stocks WHERE id <> 'tea' ORDER BY 1`))
	defer rows.Close()
	var ids []string
	for rows.Next() {
		var id string
		must(0, rows.Scan(&id))
		ids = append(ids, id)
	}
	var units int
	must(0, errors.Join(rows.Err(), l.pool.QueryRow(`SELECT units FROM stocks WHERE id = 'tea'`).Scan(&units)))
	if units != 100 {
		ids = append(ids, fmt.Sprint("tea=", units))
	}
	return strings.Join(ids, " ")
}

func (l ledger) reset() {
	for _, statement := range []string{`DELETE FROM bookings`, `DELETE FROM stocks WHERE id <> 'tea'`, `UPDATE stocks SET units = 100`} {
		must(l.pool.Exec(statement))
	}
}

// wantOnce calls use twice for one message. The first attempt fails afterwards, and must
// leave nothing. The second must leave want.
func (l ledger) wantOnce(t *testing.T, name, want string, use func(context.Context, *sql.Tx) error) {
	t.Helper()
	defer l.reset()
	for _, attempt := range []struct {
		later error
		want  string
	}{{errLater, ""}, {nil, want}} {
		consumer := must(yekbar.NewConsumer("ledger", l.store, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
			if err := use(ctx, tx); err != nil {
				return fmt.Errorf("the library returned %v", err) //nolint:errorlint // it must not pass for errLater
			}
			return attempt.later
		}, yekbar.Config{Timeout: time.Minute}))
		_, err := consumer.Process(t.Context(), &yekbar.Message{ID: name})
		if got := l.state(); got != attempt.want || !errors.Is(err, attempt.later) {
			t.Errorf("%s: the attempt left %q and returned %v; want %q and %v", name, got, err, attempt.want, attempt.later)
			return
		}
	}
}

// expect returns nil if err is want. A case calls it for a step that must fail.
func expect(want, err error) error {
	if errors.Is(err, want) {
		return nil
	}
	return fmt.Errorf("got the error %v, want %v", err, want) //nolint:errorlint // only for the test's output
}

// equal returns nil if a case has read what it wants.
func equal[T comparable](got, want T) error {
	if got == want {
		return nil
	}
	return fmt.Errorf("read %v, want %v", got, want)
}
