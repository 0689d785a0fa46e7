package pgxstore_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// Every later statement sees the effect of a queued one.
func TestPgxStoreQueueComesBeforeWhatFollows(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		take := yekbar.Statement{SQL: "UPDATE stock SET units = units - $1 WHERE sku = $2;", Args: []any{10, "tea"}, MinRows: 1}
		want := 100
		look := func(ctx context.Context, tx pgx.Tx) error {
			var units int
			if err := tx.QueryRow(ctx, "SELECT units FROM stock WHERE sku = 'tea'").Scan(&units); err != nil {
				return err
			}
			if units != want {
				t.Errorf("%d units, want %d", units, want)
			}
			return nil
		}
		_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			for range 2 {
				want -= 10
				if err := errors.Join(pgxstore.Queue(ctx, tx, take), look(ctx, tx)); err != nil {
					return err
				}
			}
			if err := pgxstore.Queue(ctx, tx, take); err != nil {
				return err
			}
			want -= 10
			nested, err := tx.Begin(ctx)
			if err != nil {
				return err
			}
			if err := errors.Join(pgxstore.Queue(ctx, nested, take), nested.Rollback(ctx), look(ctx, tx)); err != nil {
				return err
			}
			return errors.Join(pgxstore.Queue(ctx, tx, take), pgxstore.Queue(ctx, tx, take)) // these travel with COMMIT
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.number("SELECT units FROM stock WHERE sku = 'tea'"); got != 50 {
			t.Errorf("%d units, want 50", got)
		}
	})
}

// In a transaction that is not the store's, Queue executes the statement at
// once, with the same checks.
func TestPgxStoreQueueInAnotherTransaction(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	tx, err := s.pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback(context.Background()) }() // the test has made its checks
	if err := pgxstore.Queue(t.Context(), tx, yekbar.Statement{SQL: "UPDATE stock SET units = 1; UPDATE stock SET units = 2"}); err == nil {
		t.Error("Queue accepted two statements in one text")
	}
	rowsErr := (*yekbar.RowsError)(nil)
	if err := pgxstore.Queue(t.Context(), tx, yekbar.Statement{SQL: "UPDATE stock SET units = 3", MinRows: 2}); !errors.As(err, &rowsErr) || rowsErr.Rows != 1 {
		t.Errorf("too few rows: %v", err)
	}
	var units int
	if err := tx.QueryRow(t.Context(), "SELECT units FROM stock").Scan(&units); err != nil || units != 3 {
		t.Errorf("%d units, %v", units, err)
	}
}

// After a queued statement has failed, a rollback to a savepoint makes the
// transaction usable again, as with other statements.
func TestPgxStoreQueuedFailureForgiven(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		got, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			for _, sql := range []string{"UPDATE stock SET units = 1 / 0", "UPDATE stock SET nothing = 1", "INSERT INTO stock VALUES ('tea', 1)"} {
				inner, err := tx.Begin(ctx)
				if err != nil {
					return err
				}
				if err := pgxstore.Queue(ctx, inner, yekbar.Statement{SQL: sql}); err != nil {
					return err
				}
				if _, err := inner.Exec(ctx, "SELECT 1"); err == nil {
					t.Errorf("%s: no error", sql)
				}
				if err := inner.Rollback(ctx); err != nil {
					return err
				}
			}
			return takeOne(ctx, tx, nil)
		})
		if err != nil || !got[0].Fresh {
			t.Errorf("%+v, %v", got, err)
		}
		s.wantStored(1)
	})
}

// MinRows is checked for every kind of statement, for one message and in a
// batch. If a statement fails, nothing is stored.
func TestPgxStoreMinRows(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		s.exec("CREATE TABLE log (sku text); CREATE FUNCTION quietly() RETURNS void LANGUAGE sql AS ''")
		id := 0
		for _, c := range []struct {
			sql     string
			args    []any
			min     int
			rows    int // that the error reports; -2: no error
			anyFail bool
		}{
			{"UPDATE stock SET units = units - 1 WHERE sku = $1", []any{"tea"}, 1, -2, false},
			{"UPDATE stock SET units = units - 1 WHERE sku = $1 -- why", []any{"none"}, 1, 0, false},
			{"UPDATE stock SET units = units - 1 WHERE sku = 'tea'", nil, 2, 1, false},
			{"UPDATE stock SET units = units - 1 WHERE sku = 'tea' RETURNING units", nil, 1, -2, false},
			{"update stock set units = units - 1 where sku = 'none' returning units;", nil, 1, 0, false},
			{"INSERT INTO log VALUES ('a'), ('b')", nil, 2, -2, false},
			{"INSERT INTO log SELECT sku FROM stock WHERE false", nil, 1, 0, false},
			{"WITH x AS (SELECT 'tea'::text AS sku) UPDATE stock SET units = units - 1 FROM x WHERE stock.sku = x.sku", nil, 1, -2, false},
			{"WITH x AS (SELECT 'none'::text AS sku) UPDATE stock SET units = units - 1 FROM x WHERE stock.sku = x.sku", nil, 1, 0, false},
			{"DELETE FROM log", nil, 5, 4, false},
			{"SELECT quietly()", nil, 0, -2, false},
			{"INSERT INTO stock VALUES ('tea', 1)", nil, 1, 0, true},
			{"UPDATE stock SET units = 1 / 0", nil, 1, 0, true},
			{"UPDATE stock SET units = 'yekbar changed rows: 5'::text::int", nil, 1, 0, true},
		} {
			for _, n := range []int{1, 2} { // one message takes one round trip, two take more
				claims, ss := []yekbar.Claim(nil), [][]yekbar.Statement(nil)
				for range n {
					id++
					claims = append(claims, shopClaim("m-"+string(rune('a'+id)))...)
					ss = append(ss, []yekbar.Statement{{SQL: "SELECT 1"}})
				}
				ss[n-1] = append(ss[n-1], yekbar.Statement{SQL: c.sql, Args: c.args, MinRows: c.min})
				before := s.number("SELECT count(*) FROM yekbar.processed_messages")
				_, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), claims, ss)
				after := s.number("SELECT count(*) FROM yekbar.processed_messages")
				if c.rows == -2 {
					if err != nil || after != before+n {
						t.Errorf("%s: error %v, and %d new claims", c.sql, err, after-before)
					}
					continue
				}
				if after != before {
					t.Errorf("%s: it failed, but %d claims were stored", c.sql, after-before)
				}
				re := (*yekbar.RowsError)(nil)
				if errors.As(err, &re) == c.anyFail && !strings.Contains(c.sql, "changed rows") {
					t.Errorf("%s: error %v", c.sql, err)
				}
				if !c.anyFail && re != nil && (re.Rows != c.rows || re.Index != 1 || re.MinRows != c.min) {
					t.Errorf("%s: %+v, want %d rows", c.sql, re, c.rows)
				}
				if !yekbar.CountsAsAttempt(err) || errors.Is(err, yekbar.ErrTransient) {
					t.Errorf("%s: error %v doesn't blame the message", c.sql, err)
				}
			}
		}
		_, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-end"), [][]yekbar.Statement{{{SQL: "UPDATE stock SET units = 0"}, {SQL: "/* x */ COMMIT"}}})
		wantIs(t, err, yekbar.ErrBoundary)
		if got := s.number("SELECT count(*) FROM stock WHERE units = 0"); got != 0 {
			t.Error("a message with COMMIT was refused, but its first statement had an effect")
		}
	})
}

// Statements work as with pgx: with named arguments, after a migration of a
// table that a prepared statement uses, and with many different texts.
func TestPgxStoreStatementTexts(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		id := 0
		apply := func(st yekbar.Statement) {
			t.Helper()
			for way, send := range map[string]func(claims []yekbar.Claim) error{
				"one trip": func(claims []yekbar.Claim) error {
					_, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), claims, [][]yekbar.Statement{{st}})
					return err
				},
				"queue": func(claims []yekbar.Claim) error {
					_, err := s.store.Attempt(t.Context(), claims, func(ctx context.Context, tx pgx.Tx, _ []int) error { return pgxstore.Queue(ctx, tx, st) })
					return err
				},
			} {
				id++
				claims := shopClaim("m-" + strconv.Itoa(id))
				err := send(claims)
				for n := 0; err != nil && n < 8; n++ { // each connection fails once after a migration
					err = send(claims)
				}
				if err != nil {
					t.Fatalf("%s, %s: %v", way, st.SQL, err)
				}
			}
		}
		named := yekbar.Statement{SQL: "UPDATE stock SET units = units - @n WHERE sku = @sku", Args: []any{pgx.NamedArgs{"n": 1, "sku": "tea"}}, MinRows: 1}
		all := yekbar.Statement{SQL: "-- name: touch :many\nUPDATE stock SET units = units - 1 WHERE sku = $1 RETURNING *", Args: []any{"tea"}}
		code := yekbar.Statement{SQL: "UPDATE stock SET code = $1 WHERE sku = 'tea'", Args: []any{"7"}, MinRows: 1}
		s.exec("ALTER TABLE stock ADD code int")
		apply(named)
		apply(all)
		apply(code)
		s.exec("ALTER TABLE stock ALTER code TYPE text, ADD more text")
		apply(named)
		apply(all)
		code.Args = []any{"seven"}
		apply(code)
		if got := s.number("SELECT count(*) FROM stock WHERE code = 'seven'"); got != 1 {
			t.Error("the last statement changed nothing")
		}
		if t.Name() != "TestPgxStoreStatementTexts/cache_statement" {
			return
		}
		for n := range 600 {
			apply(yekbar.Statement{SQL: "UPDATE stock SET units = units - 1 WHERE sku = $1 AND units <> " + strconv.Itoa(-n), Args: []any{"tea"}})
		}
		var kept int
		if err := s.pool.QueryRow(t.Context(), "SELECT count(*) FROM pg_prepared_statements").Scan(&kept); err != nil || kept > 550 {
			t.Errorf("a connection keeps %d statements prepared, %v", kept, err)
		}
	})
}
