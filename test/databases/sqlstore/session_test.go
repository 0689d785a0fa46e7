package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// These options of a DSN give sessions with which Yekbar must work as with any other.
const (
	unusualMySQL = "&charset=utf8&sql_safe_updates=1&sql_select_limit=1&max_join_size=1000" +
		"&clientFoundRows=true&sql_auto_is_null=1&unique_checks=0&div_precision_increment=0&auto_increment_increment=7" +
		"&time_zone=%27%2B03:30%27&parseTime=true&loc=Asia%2FTehran" +
		"&sql_mode=%27TRADITIONAL,ANSI,NO_BACKSLASH_ESCAPES,NO_UNSIGNED_SUBTRACTION,HIGH_NOT_PRECEDENCE%27"
	unusualPostgreSQL = "&bytea_output=escape&TimeZone=Asia/Tehran&IntervalStyle=sql_standard&standard_conforming_strings=off&extra_float_digits=-15" +
		"&transform_null_equals=on&backslash_quote=off"
)

// These IDs become equal in a session that can't hold an emoji.
var emojiIDs = []string{"é😀", "é😁", "é😂"}

// A sessionClient is a store whose sessions have the settings under test.
type sessionClient struct {
	idleClient
	t        *testing.T
	db       *sql.DB
	sqlStore *sqlstore.Store // over db, also if the client is a pgxstore
}

// openSessionClient opens a database with further options in its DSN. setup is one of idleSetups.
func openSessionClient(t *testing.T, setup, url, options string) sessionClient {
	config := sqlstore.Config{AllowUnguarded: "a test"}
	if strings.HasPrefix(setup, "pgxstore") {
		c := openIdleClient(t, setup, url+options)
		db, _, _ := c.Database()
		return sessionClient{c, t, db, sqlstore.New(db, sqlstore.PostgreSQL, config)}
	}

	d := idleDriver(t, setup).On(func(testing.TB) string { return url })
	db := d.Open(t, d.DSN(t)+options, !strings.Contains(setup, "unguarded"))
	db.SetMaxOpenConns(1)
	store := sqlstore.New(db, d.Dialect, config)
	return sessionClient{idleClientOf(store, (*sql.Tx).ExecContext), t, db, store}
}

func emojiMessages() (ms []*yekbar.Message) {
	for _, id := range emojiIDs {
		m := &yekbar.Message{ID: id, Source: "shop", Topic: "orders", Type: id, OrderingKey: id, Payload: []byte("\x00\\'\xff" + id)}
		m.Header.Add("note", id)
		ms = append(ms, m)
	}
	return ms
}

// wantEmojiMessages compares messages with those of emojiMessages, in any order.
func (c sessionClient) wantEmojiMessages(where string, ms []*yekbar.Message) {
	c.t.Helper()
	describe := func(ms []*yekbar.Message) (all []string) {
		for _, m := range ms {
			all = append(all, fmt.Sprintf("%s %s %s %s %q", m.ID, m.Type, m.OrderingKey, m.Header.Get("note"), m.Payload))
		}
		slices.Sort(all)
		return all
	}
	if got, want := describe(ms), describe(emojiMessages()); !slices.Equal(got, want) {
		c.t.Errorf("%s has %q, want %q", where, got, want)
	}
}

// write claims, parks and sends the messages. consumer keeps the rows of two calls apart.
func (c sessionClient) write(consumer string) {
	ctx := c.t.Context()
	var held []*yekbar.HeldMessage
	for _, m := range emojiMessages() {
		noError(c.t, c.run(ctx, "SELECT 1", yekbar.Claim{Consumer: consumer, MessageID: "applied " + m.ID, Wait: time.Second}))
		held = append(held, &yekbar.HeldMessage{Consumer: consumer, MessageID: m.ID, State: yekbar.StateParked, Reason: "retry", Errors: []string{m.ID}, Message: *m})
	}

	_, err := c.Hold(ctx, held[0], storage.AnyVersion)
	noError(c.t, err)
	_, err = c.ParkAll(ctx, held, time.Second)
	noError(c.t, err)

	// The application begins this transaction itself.
	tx := must.Get(c.db.BeginTx(ctx, nil))
	defer func() { _ = tx.Rollback() }() // after an error
	noError(c.t, must.Get(outbox.New(c.sqlStore, outbox.Config{})).Add(ctx, tx, emojiMessages()...))
	noError(c.t, tx.Commit())

	noError(c.t, must.Get(sqlbroker.NewPublisher(c.queues(), sqlbroker.PublisherConfig{})).Publish(ctx, emojiMessages()))
}

// read expects what write has written.
func (c sessionClient) read(consumer string) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()

	var claims []yekbar.Claim
	for _, id := range emojiIDs {
		claims = append(claims, yekbar.Claim{Consumer: consumer, MessageID: "applied " + id, Wait: time.Second})
	}
	if err := c.run(ctx, "the handler of a duplicate", claims...); err != nil {
		c.t.Errorf("stored claims: %v", err)
	}

	due, err := c.TakeDue(ctx, consumer, 10, time.Minute)
	noError(c.t, err)
	var parked []*yekbar.Message
	for _, h := range due {
		parked = append(parked, &h.Message)
		if !slices.Equal(h.Errors, []string{h.MessageID}) {
			c.t.Errorf("the errors of %q are %q", h.MessageID, h.Errors)
		}
		noError(c.t, c.run(ctx, "SELECT 1", yekbar.Claim{Consumer: consumer, MessageID: h.MessageID, FromParked: true, Wait: time.Second}))
	}
	for h, err := range c.Held(ctx, yekbar.HeldFilter{Consumer: consumer}) {
		noError(c.t, err)
		c.t.Errorf("the parked message %q was not applied", h.MessageID)
	}
	c.wantEmojiMessages("the table of parked messages", parked)
	c.wantEmojiMessages("the outbox", c.relay(ctx))
	c.wantEmojiMessages("the queue table", c.receive(ctx))
}

// relay runs a relay until it has published as many messages as write adds.
func (c sessionClient) relay(ctx context.Context) (ms []*yekbar.Message) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	publisher := &push.Publisher{Concurrency: 1, Send: func(_ context.Context, m *yekbar.Message, _ map[string]string) error {
		ms = append(ms, m)
		return nil
	}}
	relay := must.Get(outbox.NewRelay(c.sqlStore, publisher, outbox.RelayConfig{Logger: slog.New(slog.DiscardHandler)}))

	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- relay.Run(ctx)
	}()
	for waiting := true; waiting && wait.For(ctx, 20*time.Millisecond); {
		waiting = c.outboxHasWaiting(ctx)
	}
	stop()
	noError(c.t, <-ended)
	return ms
}

func (c sessionClient) outboxHasWaiting(ctx context.Context) bool {
	_, dialect, names := c.Database()
	err := c.db.QueryRowContext(ctx, "SELECT 1 FROM "+names.Table(dialect, "outbox_messages")+" WHERE state = 'waiting' LIMIT 1").Scan(new(int))
	return !errors.Is(err, sql.ErrNoRows)
}

func (c sessionClient) queues() *sqlbroker.Broker {
	_, dialect, _ := c.Database()
	return must.Get(sqlbroker.New(c.db, dialect, sqlbroker.Config{}))
}

func (c sessionClient) receive(ctx context.Context) (ms []*yekbar.Message) {
	source, err := sqlbroker.NewSource(ctx, c.queues(), sqlbroker.SourceConfig{Queue: "orders"})
	noError(c.t, err)
	for len(ms) < len(emojiIDs) {
		deliveries, err := source.Receive(ctx, 10)
		noError(c.t, err)
		for _, d := range deliveries {
			ms = append(ms, must.Get(d.Message()))
			noError(c.t, d.Ack(ctx))
		}
	}
	noError(c.t, source.Close(ctx))
	return ms
}

// checkSession lets an unusual session and a usual one read each other's rows.
func checkSession(t *testing.T, setup, url, options string) sessionClient {
	usual, unusual := openSessionClient(t, setup, url, ""), openSessionClient(t, setup, url, options)
	noError(t, unusual.Migrate(t.Context()))
	noError(t, unusual.Check(t.Context()))
	unusual.write("first")
	usual.read("first")
	usual.write("second")
	unusual.read("second")
	return unusual
}

func TestUnusualSessionsOfMariaDBAndMySQL(t *testing.T) {
	t.Parallel()
	allAtOnce(t, []string{"mysql", "mysql unguarded", "MySQL", "MySQL interpolated"}, func(t *testing.T, setup string) {
		d, options := idleDriver(t, setup), unusualMySQL
		if setup != "mysql" { // one migration is enough
			d = d.Migrated()
		}
		if strings.Contains(setup, "interpolated") {
			options += "&interpolateParams=true"
		}
		c := checkSession(t, setup, d.URL(t), options)

		const settings = `SELECT CONCAT_WS(' ', @@character_set_client, @@collation_connection, @@character_set_results,
  @@sql_safe_updates, @@sql_select_limit, @@sql_big_selects, @@max_join_size)`
		var got, want string
		noError(t, c.db.QueryRowContext(t.Context(), settings).Scan(&got))
		c.db.SetMaxIdleConns(0) // the next query gets a new connection
		noError(t, c.db.QueryRowContext(t.Context(), settings).Scan(&want))
		if got != want {
			t.Errorf("the application's session is left with %s, want %s", got, want)
		}
	})
}

func TestUnusualSessionsOfPostgreSQL(t *testing.T) {
	t.Parallel()
	allAtOnce(t, []string{"pgxstore", "pgx", "pq"}, func(t *testing.T, setup string) {
		options := unusualPostgreSQL
		if setup != "pq" { // that driver refuses the setting itself
			options += "&DateStyle=German"
		}
		checkSession(t, setup, idleDriver(t, setup).Migrated().URL(t), options)
	})
}

// The whole suite also covers effects, HTTP keys and the operator's changes.
func TestSQLStoreSuiteInUnusualSessions(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, options := range map[string]string{"pgx": unusualPostgreSQL + "&DateStyle=German", "mysql": unusualMySQL, "MySQL": unusualMySQL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			storetest.Run(t, sqlFixture{Driver: drivers.Named(t, name).Migrated(), options: options}.suite())
		})
	}
}

// Each part that reaches the database refuses such a session, also one that makes no check at its start.
func TestRefusedSessionsOfMariaDBAndMySQL(t *testing.T) {
	t.Parallel()
	allAtOnce(t, []string{"mysql", "mysql unguarded", "MySQL"}, func(t *testing.T, setup string) {
		url := idleDriver(t, setup).Migrated().URL(t)
		steps := map[string]string{
			"&autocommit=0":                    "autocommit=1",
			"&completion_type=1":               "completion_type=0",
			"&charset=latin1":                  "charset=utf8mb4",
			"&character_set_connection=latin1": "charset=utf8mb4",
			"&collation_connection=utf8_bin":   "charset=utf8mb4",
		}
		if setup != "MySQL" {
			steps["&sql_mode=%27STRICT_ALL_TABLES,EMPTY_STRING_IS_NULL%27"] = "remove EMPTY_STRING_IS_NULL"
		}

		for options, step := range steps {
			ctx := t.Context()
			c := openSessionClient(t, setup, url, options)
			_, readErr := c.HeldKeys(ctx, "test", storage.KeyFilter{})
			_, sourceErr := sqlbroker.NewSource(ctx, c.queues(), sqlbroker.SourceConfig{Queue: "orders"})
			errs := map[string]error{
				"Check":     c.Check(ctx),
				"Migrate":   c.Migrate(ctx),
				"a message": c.run(ctx, "SELECT 1", sqlClaim("a")...),
				"a read":    readErr,
				"a source":  sourceErr,
				"Publish":   must.Get(sqlbroker.NewPublisher(c.queues(), sqlbroker.PublisherConfig{})).Publish(ctx, emojiMessages()),
			}
			tx := must.Get(c.db.BeginTx(ctx, nil))
			errs["Add"] = must.Get(outbox.New(c.sqlStore, outbox.Config{})).Add(ctx, tx, emojiMessages()...)
			noError(t, errors.Join(tx.Rollback(), c.db.Close()))

			for call, err := range errs {
				refused := errors.Is(err, yekbar.ErrEnvironment) && !errors.Is(err, yekbar.ErrUnavailable)
				if !refused || !strings.Contains(err.Error(), step) {
					t.Errorf("%s, %s: got %v, want a refusal with %q", options, call, err, step)
				}
			}
		}
	})
}

func TestRefusedSessionsOfPostgreSQL(t *testing.T) {
	t.Parallel()
	for options, step := range map[string]string{
		"&array_nulls=off": "array_nulls=on",
		"&DateStyle=German&default_query_exec_mode=exec": "DateStyle=ISO",
	} {
		pool := must.Get(pgxstore.Open(t.Context(), idleDriver(t, "pgxstore").Migrated().URL(t)+options))
		t.Cleanup(pool.Close)

		err := pgxstore.New(pool, pgxstore.Config{}).Check(t.Context())
		if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), step) {
			t.Errorf("%s: got %v, want a refusal with %q", options, err, step)
		}
	}
}

// With client_encoding=LATIN1, PostgreSQL takes each byte of an ID for a character. Sessions
// with different encodings would not find each other's claims.
func TestTheEncodingOfAPostgreSQLSession(t *testing.T) {
	t.Parallel()
	allAtOnce(t, []string{"pgxstore", "pgx"}, func(t *testing.T, setup string) {
		for _, earlier := range []string{"UTF8", "LATIN1"} {
			ctx := t.Context()
			url := idleDriver(t, setup).Migrated().URL(t)
			c := openSessionClient(t, setup, url, "&client_encoding=LATIN1")
			wantRefusal := func(when string) {
				t.Helper()
				if err := c.Check(ctx); !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), "client_encoding=UTF8") {
					t.Errorf("%s: got %v, want a refusal", when, err)
				}
			}
			wantRefusal("without claims")

			claim := sqlClaim("é")
			noError(t, openSessionClient(t, setup, url, "&client_encoding="+earlier).run(ctx, "SELECT 1", claim...))
			if earlier == "UTF8" {
				wantRefusal("with the claim of a usual session")
				continue
			}

			// The step of the refusal would let this message take effect again.
			noError(t, c.Check(ctx))
			noError(t, c.run(ctx, "the handler of a duplicate", claim...))
		}
	})
}

func TestAHandlerOutlastsTheShortLimitsOfItsSession(t *testing.T) {
	t.Parallel()
	const postgreSQL = "&idle_in_transaction_session_timeout=1000"
	const mariaDB = "&wait_timeout=1&idle_transaction_timeout=1&idle_write_transaction_timeout=1&idle_readonly_transaction_timeout=1"
	options := map[string]string{"pgxstore": postgreSQL, "pgx": postgreSQL, "mysql": mariaDB, "mysql unguarded": mariaDB, "MySQL": "&wait_timeout=1"}

	allAtOnce(t, []string{"pgxstore", "pgx", "mysql", "mysql unguarded", "MySQL"}, func(t *testing.T, setup string) {
		url := idleDriver(t, setup).Migrated().URL(t)
		own, limit := options[setup], "SELECT @@wait_timeout /*M! * @@idle_transaction_timeout * @@idle_write_transaction_timeout * @@idle_readonly_transaction_timeout */"
		if own == postgreSQL {
			limit = "SELECT extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval)::int"
			var since17 bool
			noError(t, openSessionClient(t, setup, url, "").db.QueryRow("SELECT current_setting('transaction_timeout', true) IS NOT NULL").Scan(&since17))
			if since17 {
				own += "&transaction_timeout=1500"
			}
		}

		c := openSessionClient(t, setup, url, own)
		noError(t, c.runAfter(t.Context(), 2*time.Second, "SELECT 1", sqlClaim("a")...))

		var after int
		noError(t, c.db.QueryRowContext(t.Context(), limit).Scan(&after))
		if after != 1 {
			t.Errorf("afterwards the session has a limit of %d s, want 1 s", after)
		}
	})
}
