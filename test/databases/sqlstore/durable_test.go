package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func doNothing[Tx any](context.Context, Tx, *yekbar.Message) error { return nil }

func TestAppliedMessagesSurviveACrashOfPostgreSQL(t *testing.T) {
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{Settings: map[string]string{"wal_writer_delay": "10s"}})
	url := server.NewDatabase(t)
	store := sqlstore.New(drivers.Named(t, "pgx").Open(t, url, true), sqlstore.PostgreSQL, sqlstore.Config{})
	must.Succeed(t, store.Migrate(t.Context()))

	pool := must.Get(pgxstore.Open(t.Context(), url+"&synchronous_commit=off"))
	defer pool.Close()
	consumer := must.Get(yekbar.NewConsumer("inventory", pgxstore.New(pool, pgxstore.Config{}), doNothing[pgx.Tx], yekbar.Config{}))
	const applied = 20
	for n := range applied {
		must.Get(consumer.Process(t.Context(), &yekbar.Message{ID: fmt.Sprint(n)}))
	}

	must.Succeed(t, server.Kill())
	must.Succeed(t, server.Restart())
	var claims int
	must.Succeed(t, drivers.Named(t, "pgx").Open(t, url, false).QueryRow("SELECT count(*) FROM yekbar.processed_messages").Scan(&claims))
	if claims != applied {
		t.Errorf("%d of %d applied messages have survived", claims, applied)
	}
}

// A commitWatch learns the synchronous_commit of each transaction that adds a row to Yekbar's tables.
type commitWatch struct {
	*testing.T
	admin *sql.DB
	level string // the one that each commit must have
}

func watchCommits(t *testing.T, url, level string) commitWatch {
	w := commitWatch{t, drivers.Named(t, "pgx").Open(t, url, false), level}
	must.Succeed(t, sqlstore.New(w.admin, sqlstore.PostgreSQL, sqlstore.Config{}).Migrate(t.Context()))
	must.Get(w.admin.Exec(`CREATE TABLE commits (level text);
		CREATE FUNCTION note_commit() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN INSERT INTO commits VALUES (current_setting('synchronous_commit')); RETURN NULL; END$$`))
	for _, table := range []string{schema.ProcessedMessages, schema.HeldMessages, schema.EffectCalls, schema.OutboxMessages, schema.QueueMessages} {
		must.Get(w.admin.Exec("CREATE CONSTRAINT TRIGGER noted AFTER INSERT ON yekbar." + table + " INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note_commit()"))
	}
	return w
}

// want checks the commits since its last call. err is the error of the step that has made them.
func (w commitWatch) want(step string, err error) {
	w.Helper()
	var got sql.NullString
	must.Succeed(w, w.admin.QueryRow("WITH gone AS (DELETE FROM commits RETURNING level) SELECT string_agg(DISTINCT level, ' ') FROM gone").Scan(&got))
	if err != nil || got.String != w.level {
		w.Errorf("%s: committed with synchronous_commit %q and the error %v, want %q", step, got.String, err, w.level)
	}
}

func TestEveryConfirmedCommitWaitsForTheDisk(t *testing.T) {
	t.Parallel()
	for session, level := range map[string]string{"off": "on", "local": "local"} {
		t.Run("pgxstore, "+session, func(t *testing.T) {
			url := servers.PostgreSQL(t)
			w := watchCommits(t, url, level)
			pool := must.Get(pgxstore.Open(t.Context(), url+"&pool_max_conns=1&synchronous_commit="+session))
			defer pool.Close()

			checkCommits(w, pgxstore.New(pool, pgxstore.Config{}), func(fn func(pgx.Tx) error) error { return pgx.BeginFunc(t.Context(), pool, fn) })

			var after string
			if err := pool.QueryRow(t.Context(), "SHOW synchronous_commit").Scan(&after); after != session {
				t.Errorf("the session's setting has become %q: %v", after, err)
			}
		})

		t.Run("sqlstore, "+session, func(t *testing.T) {
			url := servers.PostgreSQL(t)
			w := watchCommits(t, url, level)
			db := drivers.Named(t, "pgx").Open(t, url+"&synchronous_commit="+session, true)
			checkCommits(w, sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{}), ownTransactions(db))

			queue := queuePublisher(db, schema.PostgreSQL)
			w.want("Publish", queue.Publish(t.Context(), []*yekbar.Message{{Topic: "orders"}}))
			w.want("PublishTx", ownTransactions(db)(func(tx *sql.Tx) error { return queue.PublishTx(t.Context(), tx, &yekbar.Message{Topic: "orders"}) }))
		})
	}
}

func queuePublisher(db *sql.DB, d schema.Dialect) *sqlbroker.Publisher {
	return must.Get(sqlbroker.NewPublisher(must.Get(sqlbroker.New(db, d, sqlbroker.Config{})), sqlbroker.PublisherConfig{}))
}

// ownTransactions returns a function that runs a transaction which no store has begun.
func ownTransactions(db *sql.DB) func(func(*sql.Tx) error) error {
	return func(fn func(*sql.Tx) error) error {
		tx := must.Get(db.Begin())
		return errors.Join(fn(tx), tx.Commit())
	}
}

func checkCommits[Tx any](w commitWatch, store yekbar.Store[Tx], ownTx func(func(Tx) error) error) {
	ctx := w.Context()
	consumer := must.Get(yekbar.NewConsumer("inventory", store, doNothing[Tx], yekbar.Config{AlwaysShare: true})) // despite the watch's triggers
	_, err := consumer.Process(ctx, &yekbar.Message{ID: "one"})
	w.want("a message", err)
	w.want("a batch", consumer.ProcessBatch(ctx, []*yekbar.Message{{ID: "a"}, {ID: "b"}})[0].Err)

	statements := must.Get(yekbar.NewStatementConsumer("statements", store, func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) {
		return []yekbar.Statement{{SQL: "SELECT 1"}}, nil
	}, yekbar.Config{}))
	_, err = statements.Process(ctx, &yekbar.Message{ID: "one"})
	w.want("a StatementHandler", err)

	for _, state := range []yekbar.State{yekbar.StateParked, yekbar.StateDead} {
		_, err = whole.Backend(store).Hold(ctx, &yekbar.HeldMessage{Consumer: "inventory", MessageID: string(state), State: state, Reason: yekbar.ReasonPermanent}, storage.AnyVersion)
		w.want("a message that is "+string(state), err)
	}

	w.want("ClaimTx", ownTx(func(tx Tx) error {
		_, err := consumer.ClaimTx(ctx, tx, &yekbar.Message{ID: "own"})
		return err
	}))

	box := must.Get(outbox.New(store, outbox.Config{Source: "shop"}))
	w.want("an outbox message", ownTx(func(tx Tx) error { return box.Add(ctx, tx, &yekbar.Message{Topic: "orders"}) }))

	w.want("a planned effect", ownTx(func(tx Tx) error {
		planned := &yekbar.HeldMessage{Consumer: "charge", MessageID: "7", State: yekbar.StateParked, Reason: yekbar.ReasonPlanned}
		_, err := must.Get(store.Bind(tx)).(storage.Session).PlanEffect(ctx, planned, time.Second)
		return err
	}))
	_, _, err = whole.Backend(store).BeginCall(ctx, "charge", "7", storage.AnyVersion, 0)
	w.want("the record of a call", err)
}

func TestCommitsOfSQLiteWaitForTheDisk(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "modernc")
	dsn := d.DSN(t)
	must.Succeed(t, sqlstore.New(d.Open(t, dsn, true), d.Dialect, sqlstore.Config{}).Migrate(t.Context()))

	for name, c := range map[string]struct {
		guarded bool
		commit  func(*sql.DB, *sqlstore.Store) error
	}{
		"a store without the guard": {false, func(_ *sql.DB, s *sqlstore.Store) error {
			return s.InTx(t.Context(), func(context.Context, *sql.Tx) error { return nil })
		}},
		"the user's own transaction": {true, func(db *sql.DB, s *sqlstore.Store) error {
			return ownTransactions(db)(func(tx *sql.Tx) error {
				_, err := yekbar.ClaimTx(t.Context(), s, tx, "inventory", &yekbar.Message{ID: "own"})
				return err
			})
		}},
		"the queue table": {false, func(db *sql.DB, _ *sqlstore.Store) error {
			return queuePublisher(db, schema.SQLite).Publish(t.Context(), []*yekbar.Message{{Topic: "orders"}})
		}},
	} {
		// The only connection starts with OFF, which is 0. FULL is 2.
		db := d.Open(t, dsn+"&_pragma=synchronous(OFF)", c.guarded)
		db.SetMaxOpenConns(1)
		err := c.commit(db, sqlstore.New(db, d.Dialect, sqlstore.Config{AllowUnguarded: "a test"}))

		var level int
		must.Succeed(t, db.QueryRow("PRAGMA synchronous").Scan(&level))
		if err != nil || level != 2 {
			t.Errorf("%s: committed with synchronous = %d and the error %v, want 2", name, level, err)
		}
	}
}

func TestAMariaDBThatLosesCommitsInACrashIsRefused(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "mysql").On(servers.StartMariaDB(t, servers.Options{}).NewDatabase)
	store, db := d.Store(t, sqlstore.Config{})

	// With 2, the server writes each commit to the system, where it survives the server's crash.
	const step = "SET GLOBAL innodb_flush_log_at_trx_commit = 1"
	for setting, refused := range map[int]bool{0: true, 1: false, 2: false} {
		must.Get(db.Exec(fmt.Sprint("SET GLOBAL innodb_flush_log_at_trx_commit = ", setting)))
		for who, err := range map[string]error{
			"the store": store.Check(t.Context()),
			"the queue": queuePublisher(db, schema.MariaDB).Publish(t.Context(), []*yekbar.Message{{Topic: "orders"}}),
		} {
			isRefusal := errors.Is(err, yekbar.ErrEnvironment) && strings.Contains(err.Error(), step)
			if isRefusal != refused || (err != nil && !refused) {
				t.Errorf("%s with the setting %d: got %v, want a refusal: %t", who, setting, err, refused)
			}
		}
	}
}
