package pgxstore_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The claim's lock_timeout doesn't apply to the handler's statements: the
// session's own value comes back, wherever it was set.
func TestPgxStoreLockTimeoutComesBack(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*pgxpool.Config){
		"default": func(*pgxpool.Config) {},
		"startup": func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["lock_timeout"] = "77777" },
		"SET": func(c *pgxpool.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, "SET lock_timeout = 77777")
				return err
			}
		},
	} {
		for _, mode := range pgxModes {
			t.Run(name+", "+mode.String(), func(t *testing.T) {
				t.Parallel()
				s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) {
					set(c)
					c.ConnConfig.DefaultQueryExecMode = mode
				})
				want := "77777ms"
				if name == "default" {
					want = "0"
				}
				look := func(ctx context.Context, tx pgx.Tx) error {
					var got string
					if err := tx.QueryRow(ctx, "SELECT current_setting('lock_timeout')").Scan(&got); err != nil {
						return err
					}
					if got != want {
						t.Errorf("lock_timeout is %s, want %s", got, want)
					}
					return nil
				}
				claims := append(shopClaim("a"), shopClaim("b")...)
				for _, cs := range [][]yekbar.Claim{claims[:1], claims, shopClaim("c")} {
					_, err := s.store.Attempt(t.Context(), cs, func(ctx context.Context, tx pgx.Tx, _ []int) error {
						if err := look(ctx, tx); err != nil {
							return err
						}
						session, err := s.store.Bind(tx)
						if err != nil {
							return err
						}
						for range 2 { // a new claim, then a duplicate
							if _, err := session.Claim(ctx, shopClaim("bound to " + cs[len(cs)-1].MessageID)[0]); err != nil {
								return err
							}
							if err := look(ctx, tx); err != nil {
								return err
							}
						}
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}
				_, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("d"), [][]yekbar.Statement{{{SQL: "CREATE TABLE setting AS SELECT current_setting('lock_timeout') AS s"}}})
				if err != nil {
					t.Error(err)
				}
				if s.number("SELECT count(*) FROM setting WHERE s = $1", want) != 1 {
					t.Error("a statement ran with the claim's lock_timeout")
				}
			})
		}
	}
}

// Claim.Wait doesn't limit how long a handler waits for locks of its own. Time
// limits that the handler sets itself apply.
func TestPgxStoreBusinessLocksAndTimeouts(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	locked, err := s.observer.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := locked.Exec(t.Context(), "UPDATE stock SET units = units"); err != nil {
		t.Fatal(err)
	}
	c := shopClaim("m-1")
	c[0].Wait = time.Millisecond
	for sql, want := range map[string]error{
		"SET LOCAL lock_timeout = '10ms'":      yekbar.ErrTransient,
		"SET LOCAL statement_timeout = '10ms'": nil,
	} {
		_, err := s.store.Attempt(t.Context(), c, func(ctx context.Context, tx pgx.Tx, _ []int) error {
			if _, err := tx.Exec(ctx, sql); err != nil {
				return err
			}
			return takeOne(ctx, tx, nil)
		})
		if err == nil || errors.Is(err, yekbar.ErrInFlight) || errors.Is(err, yekbar.ErrTransient) != (want != nil) || !yekbar.CountsAsAttempt(err) {
			t.Errorf("%s: %v", sql, err)
		}
	}
	done := make(chan error, 1)
	go func() { _, err := s.store.Attempt(t.Context(), c, takeOne); done <- err }()
	s.waitFor("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()", 1)
	if err := locked.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	s.wantStored(1)
}

// A statement_timeout of the session may be shorter than the wait for a copy in
// flight. It then ends the wait, and the error is ErrInFlight.
func TestPgxStoreStatementTimeoutInTheClaim(t *testing.T) {
	t.Parallel()
	s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["statement_timeout"] = "500" })
	end, release := s.keepInFlight("m-1")
	for _, apply := range applyWays {
		_, err := apply(t.Context(), s, "m-1")
		wantIs(t, err, yekbar.ErrInFlight)
	}
	release <- nil
	if err := <-end; err != nil {
		t.Error(err)
	}
	s.wantStored(1)
}

// The server ends a session that idles in the transaction after the handler and
// COMMIT must have ended. That also replaces a shorter limit of the session.
func TestPgxStoreIdleBound(t *testing.T) {
	t.Parallel()
	for own, want := range map[string]string{"": "25s", "7s": "25s"} {
		t.Run("own "+own, func(t *testing.T) {
			s := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) {
				if own != "" {
					c.ConnConfig.RuntimeParams["idle_in_transaction_session_timeout"] = own
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := s.store.Attempt(ctx, shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
				var got time.Duration
				if err := tx.QueryRow(ctx, "SELECT extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval)::bigint * 1000000000").Scan(&got); err != nil {
					return err
				}
				if bound, err := time.ParseDuration(want); err != nil || got > bound || got < bound-2*time.Second {
					t.Errorf("idle_in_transaction_session_timeout is %v, want about %v, %v", got, bound, err)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			var after string
			if err := s.pool.QueryRow(t.Context(), "SELECT current_setting('idle_in_transaction_session_timeout')").Scan(&after); err != nil || (own == "") != (after == "0") {
				t.Errorf("after the transaction idle_in_transaction_session_timeout is %s, %v", after, err)
			}
		})
	}
}

// A table and a constraint with the names of Yekbar's, in another schema of the
// search path, are not taken for Yekbar's.
func TestPgxStoreSearchPath(t *testing.T) {
	t.Parallel()
	url := servers.PostgreSQL(t)
	s := openShop(t, url, "", func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["search_path"] = "decoy, public" })
	s.exec(`CREATE SCHEMA decoy; CREATE TABLE decoy.processed_messages (consumer_name text, message_id text, PRIMARY KEY (consumer_name, message_id));
		INSERT INTO decoy.processed_messages VALUES ('shop', 'm-1')`)
	collide := "INSERT INTO processed_messages VALUES ('shop', 'm-1')" // 23505 on decoy's processed_messages_pkey
	_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
		_, err := tx.Exec(ctx, collide)
		return err
	})
	if err == nil || !yekbar.CountsAsAttempt(err) {
		t.Errorf("a collision in another schema: %v", err)
	}
	got, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-1"), [][]yekbar.Statement{{{SQL: collide}}})
	if err == nil {
		t.Errorf("a collision in another schema: no error, but %+v", got)
	}
	s.wantStored(0)
	if got, err := s.store.Attempt(t.Context(), shopClaim("m-1"), takeOne); err != nil || !got[0].Fresh {
		t.Errorf("%+v, %v", got, err)
	}
	s.wantStored(1)
}

// If a trigger on the claims violates a key of another table, the message is
// not a duplicate.
func TestPgxStoreTriggersCollisionIsNoDuplicate(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec(`CREATE SCHEMA decoy; CREATE TABLE decoy.processed_messages (consumer_name text, message_id text, PRIMARY KEY (consumer_name, message_id));
		INSERT INTO decoy.processed_messages VALUES ('shop', 'm-1');
		CREATE FUNCTION copy() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO decoy.processed_messages VALUES (NEW.consumer_name, NEW.message_id); RETURN NULL; END';
		CREATE TRIGGER copy AFTER INSERT ON yekbar.processed_messages FOR EACH ROW EXECUTE FUNCTION copy()`)
	if got, err := s.store.Attempt(t.Context(), shopClaim("m-1"), takeOne); err == nil {
		t.Errorf("no error, but %+v", got)
	}
	if got, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-1"), [][]yekbar.Statement{{}}); err == nil {
		t.Errorf("statements: no error, but %+v", got)
	}
	s.wantStored(0)
}

// A trigger swallows the claim. Without a claim, the message must not be
// applied. (Check reports such a trigger.)
func TestPgxStoreSwallowedClaimIsNotApplied(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec(`CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
		CREATE TRIGGER gulp BEFORE INSERT ON yekbar.processed_messages FOR EACH ROW EXECUTE FUNCTION swallow()`)
	_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), takeOne)
	wantIs(t, err, yekbar.ErrTransient)
	_, err = whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-1"), [][]yekbar.Statement{{{SQL: "UPDATE stock SET units = units - 1"}}})
	wantIs(t, err, yekbar.ErrSchema)
	s.wantStored(0)
}

// The server's messages are in German. No error is recognised by its text.
func TestPgxStoreGerman(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{Language: "de"})
	s := openShop(t, server.NewDatabase(t), "", nil)
	collide := "INSERT INTO stock VALUES ('tea', 1)"
	_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
		_, err := tx.Exec(ctx, collide)
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "doppelter Schlüsselwert") || !yekbar.CountsAsAttempt(err) {
		t.Errorf("a unique violation in a business table: %v", err)
	}
	if _, err := whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-1"), [][]yekbar.Statement{{{SQL: collide}}}); err == nil {
		t.Error("a unique violation in a business table, as a statement: no error")
	}
	re := (*yekbar.RowsError)(nil)
	_, err = whole.SQLOf(s.store).AttemptStatements(t.Context(), shopClaim("m-1"), [][]yekbar.Statement{{{SQL: "DELETE FROM stock WHERE sku = 'none'", MinRows: 2}}})
	if !errors.As(err, &re) || re.Rows != 0 {
		t.Errorf("too few rows: %v", err)
	}
	s.wantStored(0)
	for _, way := range applyWays {
		if _, err := way(t.Context(), s, "m-1"); err != nil {
			t.Error(err)
		}
	}
	s.wantStored(1)
	end, release := s.keepInFlight("m-2")
	c := shopClaim("m-2")
	c[0].Wait = 20 * time.Millisecond
	_, err = s.store.Attempt(t.Context(), c, takeOne)
	wantIs(t, err, yekbar.ErrInFlight)
	release <- nil
	if err := <-end; err != nil {
		t.Error(err)
	}
}

// In a transaction of the user's, Claim with FromParked works as in Attempt. The
// session has made no other claim before.
func TestPgxStoreSessionClaimsParked(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	if held, err := whole.Backend(s.store).Hold(t.Context(), heldTea(), storage.AnyVersion); !held || err != nil {
		t.Fatal(held, err)
	}
	claim := shopClaim("m-1")[0]
	claim.FromParked = true
	for _, c := range []struct {
		name, id string
		fresh    bool
	}{
		{"a message that was never parked", "m-2", false},
		{"a parked message", "m-1", true},
	} {
		claim.MessageID = c.id
		err := pgx.BeginFunc(t.Context(), s.observer, func(tx pgx.Tx) error {
			session, err := s.store.Bind(tx)
			if err != nil {
				return err
			}
			got, err := session.Claim(t.Context(), claim)
			if got.Fresh != c.fresh || got.State != "" {
				t.Errorf("%s: %+v", c.name, got)
			}
			return err
		})
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
