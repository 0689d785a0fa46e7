package outbox

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func onServers(t *testing.T, run func(*testing.T, drivers.Driver)) {
	drivers.These(t, []string{"pgx"}, run)
	drivers.MariaDBAndMySQL(t, run)
}

func TestSQLInOtherCharacterSets(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		w := newSharedOutbox(t, d, d.DSN(t))
		for _, c := range []struct{ postgreSQL, mariaDB, sent, text string }{
			{"LATIN1", "latin1", "caf\xe9", "café"},
			{"WIN1256", "cp1256", "\xc8\xc7\xd1", "بار"},
			{"SJIS", "sjis", "\x95\x5c", "表"}, // its second byte is a backslash
			{"UTF8", "utf8mb3", "é", "é"},
			{"SQL_ASCII", "binary", "é", "é"},
			{"UTF8", "utf8mb4 COLLATE utf8mb4_turkish_ci", "İ😀", "İ😀"},
		} {
			if d.Dialect == sqlstore.PostgreSQL {
				w.exec("SET client_encoding = " + c.postgreSQL)
			} else {
				w.exec("SET NAMES " + c.mariaDB)
			}
			add := strings.Replace(w.add, `"Shop's ""é"""`, `U&"Shop's ""\00e9"""`, 1)
			w.exec(add, c.sent, c.sent, c.sent, strings.ReplaceAll(`{"id": "X", "type": "base64:X", "headers": {"X": "X"}}`, "X", c.sent))
			m := &yekbar.Message{Topic: c.text, OrderingKey: c.text, Payload: []byte(c.text), ID: c.text, Type: "base64:" + c.text}
			m.Header.Add(c.text, c.text)
			w.wantRowOf(m)
		}
	})
}

// pgx reads such a database without conversion, and lib/pq with it.
func TestSQLInADatabaseThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	d, name := drivers.Named(t, "pgx"), servers.UniqueName("latin")
	address, err := url.Parse(d.DSN(t))
	if err != nil {
		t.Fatal(err)
	}
	admin := &sharedOutbox{T: t, other: d.Open(t, address.String(), false)}
	admin.exec("CREATE DATABASE " + name + " TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'")
	t.Cleanup(func() {
		_, err := admin.other.Exec("DROP DATABASE " + name + " WITH (FORCE)")
		admin.ok(err)
	})
	address.Path = name
	w := newSharedOutbox(t, d, address.String())
	w.exec(w.add, "caf\xe9", "caf\xe9", "caf\xe9", "{\"id\": \"i\", \"headers\": {\"h\": \"\xe9\"}}")
	want := yekbar.Message{ID: "i", Topic: "café", OrderingKey: "café", Payload: []byte("café"), Header: yekbar.Header{{Name: "h", Value: []byte("é")}}}
	page, err := whole.Backend(w.store).OutboxQueue().NextOf(t.Context(), outboxtable.Lane{Number: outboxtable.LaneOf(&want)}, "café", 0, 1)
	w.ok(err)
	rows, err := whole.Backend(w.store).OutboxQueue().Read(t.Context(), page.Rows)
	if err != nil || len(rows) != 1 || !reflect.DeepEqual(rows[0].Message, want) {
		t.Errorf("a relay reads %+v, %v; want %+v", rows, err, want)
	}
}

// In autocommit the lock must last until the row is committed. A trigger stops the SQL writer
// in between, and a Go writer tries to overtake it. Without the option it succeeds.
func TestSQLKeepsItsLockInAutocommit(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, d drivers.Driver) {
		w, ctx := newSharedOutbox(t, d, d.DSN(t)), t.Context()
		w.exec("CREATE TABLE gate (topic VARCHAR(9) PRIMARY KEY)")
		stop := "INSERT INTO gate VALUES (NEW.topic)"
		if d.Dialect == sqlstore.PostgreSQL {
			w.exec("CREATE FUNCTION stop() RETURNS trigger LANGUAGE plpgsql SET search_path = public AS 'BEGIN " + stop + "; RETURN NEW; END'")
			stop = "EXECUTE FUNCTION stop()"
		}
		w.exec(w.sql("CREATE TRIGGER stop BEFORE INSERT ON {outbox_messages} FOR EACH ROW " + stop))
		for _, ordered := range []string{"true", "false", "true"} { // the last call uses a cached plan
			w.exec("DELETE FROM gate")
			gate, err := w.db.BeginTx(ctx, nil)
			w.ok(err)
			_, err = gate.Exec("INSERT INTO gate VALUES ('sql')")
			w.ok(err)
			ended := make(chan error, 2)
			go func() {
				_, err := w.other.ExecContext(ctx, w.add, "sql", "کلید", "", `{"ordered": `+ordered+`}`)
				ended <- err
			}()
			limit, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			w.ok(drivers.Blocked(d.Dialect, w.db)(limit, 1))
			if d.Dialect == sqlstore.MariaDB { // there, Blocked also counts a statement that is only slow
				await.Success(t, func() error {
					return w.db.QueryRow("SELECT 1 FROM information_schema.PROCESSLIST WHERE DB = DATABASE() AND INFO = ?", stop).Scan(new(int))
				})
			}
			go func() {
				defer cancel()
				ended <- w.store.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
					return w.box.AddOrdered(ctx, tx, &yekbar.Message{Topic: "go", OrderingKey: "کلید"})
				})
			}()
			if ordered == "false" {
				w.ok(errors.Join(<-ended, gate.Rollback(), <-ended))
			} else if err := errors.Join(drivers.Blocked(d.Dialect, w.db)(limit, 2), gate.Rollback(), <-ended, <-ended); err != nil {
				t.Errorf("Go did not wait for the SQL writer: %v", err)
			}
		}
	})
}

func TestSQLKeepsTheCallersLastInsertID(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		w := newSharedOutbox(t, d, d.DSN(t))
		w.exec("CREATE TABLE orders (id SERIAL) AUTO_INCREMENT = 4711")
		w.exec("INSERT INTO orders VALUES ()")
		w.exec(w.add, "t", "k", "p", nil)
		var id int
		if err := w.other.QueryRow("SELECT LAST_INSERT_ID()").Scan(&id); err != nil || id != 4711 {
			t.Errorf("got %d, %v; want the order's ID", id, err)
		}
	})
}

func TestSQLNudgesListeningRelays(t *testing.T) {
	t.Parallel()
	address := servers.PostgreSQL(t)
	w := newSharedOutbox(t, drivers.Named(t, "pgx"), address)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	pool, err := pgxpool.New(ctx, address)
	w.ok(err)
	defer pool.Close()
	heard := 0
	queue := whole.Backend(pgxstore.New(pool, pgxstore.Config{Schema: oddNames.Schema})).OutboxQueue()
	err = queue.(outboxtable.Listener).Listen(ctx, func() {
		if heard++; heard == 1 { // it has begun to listen
			w.exec("SELECT " + oddNames.Table(w.dialect, "outbox_nudge") + "()")
		} else {
			cancel()
		}
	})
	if heard != 2 {
		t.Errorf("the relay heard nothing: %v", err)
	}
}

func TestSQLIsInstalledAgainAndMigratedDown(t *testing.T) {
	t.Parallel()
	drivers.EachWithMySQL(t, func(t *testing.T, d drivers.Driver) {
		dsn := d.DSN(t)
		if d.Dialect == sqlstore.MariaDB {
			dsn += "&sql_mode=%27ANSI,NO_BACKSLASH_ESCAPES,STRICT_ALL_TABLES%27"
		}
		w, ctx := newSharedOutbox(t, d, dsn), t.Context()
		w.ok(w.store.InstallOutboxSQL(ctx))
		w.ok(w.store.Check(ctx))
		w.exec(w.add, "t", nil, "p", `{"id": "i", "headers": {"h": "\\\n"}}`)
		w.wantRowOf(&yekbar.Message{ID: "i", Topic: "t", Payload: []byte("p"), Header: yekbar.Header{{Name: "h", Value: []byte("\\\n")}}})
		w.exec("CREATE TABLE a (n INT PRIMARY KEY)")
		w.exec("ALTER TABLE a RENAME TO b") // SQLite checks all triggers

		if d.Dialect == sqlstore.MariaDB {
			if mode := w.last("@@sql_mode"); !strings.Contains(mode, "ANSI") {
				t.Errorf("the pool's session now has the sql_mode %s", mode)
			}
		}

		w.ok(whole.SQLOf(w.store).MigrateTo(ctx, schema.Version-1))
		if err := w.store.InstallOutboxSQL(ctx); !errors.Is(err, yekbar.ErrNotMigrated) {
			t.Errorf("on old tables: got %v, want ErrNotMigrated", err)
		}
		w.ok(whole.SQLOf(w.store).MigrateTo(ctx, 0))
		w.exec("ALTER TABLE b RENAME TO c")
		if _, err := w.other.Exec(w.add, "t", nil, "p", nil); err == nil {
			t.Error("a message was accepted without tables")
		}
	})
}
