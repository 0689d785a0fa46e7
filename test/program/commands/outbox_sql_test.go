package commands

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

const repository = "../../../"

func (o *installation) ok(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *installation) read(file string) string {
	o.t.Helper()
	text, err := os.ReadFile(repository + file)
	o.ok(err)
	return string(text)
}

// Python, Go and a trigger add to one key, and yekbar relay sends what they have committed.
func TestOutboxFromPythonAndTriggers(t *testing.T) {
	t.Parallel()
	python := servers.Python(t)
	onSQLite := databaseServer{
		"SQLite", "sqlite", sqlstore.SQLite,
		func(t testing.TB) string { return "sqlite:" + filepath.Join(t.TempDir(), "shop.db") },
		func(_ testing.TB, url string) string { return strings.TrimPrefix(url, "sqlite:") },
	}
	for _, s := range []databaseServer{onPostgreSQL, onMariaDB, onMySQL, onSQLite} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			o := s.install(t)
			o.call(0, "version", "migrate")
			if s.dialect != sqlstore.PostgreSQL {
				o.call(0, "yekbar_outbox_add", "outbox", "install")
			}
			o.exec(strings.Split(o.read("examples/outbox-sql/"+s.dialect.String()+".sql"), ";\n\n")...)
			place := func(id string) {
				o.run(0, "", python, repository+"examples/outbox-sql/place_order.py", o.url, id, "Zoë")
			}

			place("1")
			tx, err := o.db.Begin()
			o.ok(err)
			_, err = tx.Exec("DELETE FROM orders")
			o.ok(err)
			o.ok(tx.Rollback())
			box, err := outbox.New(o.store, outbox.Config{})
			o.ok(err)
			o.ok(o.store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error { return box.AddJSON(ctx, tx, "orders.paid", "Zoë", 1) }))
			o.exec("DELETE FROM orders")
			place("2")

			o.wantRelayed(
				`/orders.placed {"id":1,"customer":"Zo\u00eb"}`,
				`/orders.placed {"id":1,"customer":"Zo\u00eb"}`, // the others of its key have waited for this retry
				`/orders.paid 1`,
				`/orders.deleted {"id":1}`,
				`/orders.placed {"id":2,"customer":"Zo\u00eb"}`,
			)
		})
	}
}

// wantRelayed runs yekbar relay until a receiver has got these paths and bodies, the bodies
// without spaces. The receiver refuses the first request.
func (o *installation) wantRelayed(requests ...string) {
	ctx, stop := context.WithTimeout(o.t.Context(), time.Minute)
	defer stop()
	got, refusals := make(chan string, 100), make(chan int, 1)
	refusals <- http.StatusInternalServerError
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a part of it fails the comparison
		got <- r.URL.Path + " " + strings.ReplaceAll(string(body), " ", "")
		select {
		case status := <-refusals:
			w.WriteHeader(status)
		default:
		}
	}))
	defer receiver.Close()
	relay := subprocess.Launch(o.t, exec.Command(o.program, "relay", "--database", o.url, "--to", receiver.URL+"/{topic}?format=cloudevents"))
	defer relay.Stop(syscall.SIGKILL) //nolint:errcheck // it reports the kill
	for i, want := range requests {
		select {
		case request := <-got:
			if request != want {
				o.t.Errorf("request %d is %s, want %s", i+1, request, want)
			}
		case <-ctx.Done():
			o.t.Fatalf("the relay has not sent %s", want)
		}
	}
}

// A writer needs the rights that the manual grants, and migrate none for routines.
func TestOutboxFromSQLNeedsTheDocumentedRights(t *testing.T) {
	t.Parallel()
	for _, s := range []databaseServer{onPostgreSQL, onMariaDB, onMySQL} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			o, documented := s.install(t), `GRANT .* yekbar\b.* TO `
			if s.dialect == sqlstore.MariaDB {
				documented = `GRANT .* yekbar_.* TO `
				name, address := o.newUser(s)
				o.exec("GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, INDEX, REFERENCES ON * TO " + name)
				o.call(0, "version", "migrate", "--database", address)
				o.call(4, "lacks the right CREATE ROUTINE", "outbox", "install", "--database", address)
				printed := strings.Split(o.call(0, "DELIMITER //", "outbox", "install", "--print"), "//\n")
				o.db.SetMaxOpenConns(1)
				o.exec(printed[1 : len(printed)-1]...)
			} else {
				o.call(0, "version", "migrate")
			}
			name, address := o.newUser(s)
			writer, err := sqlstore.Open(s.driver, s.dsn(t, address))
			o.ok(err)
			defer writer.Close()
			add := func() error {
				_, err := writer.Exec(drivers.OutboxAdd(s.dialect, schema.Names{}), "t", "k", "p", `{"ordered": true}`)
				return err
			}
			for _, grant := range regexp.MustCompile(documented).FindAllString(o.call(0, "GRANT", "outbox", "install", "--help"), -1) {
				if add() == nil {
					t.Errorf("a message was added without %s", grant)
				}
				o.exec(grant + name)
			}
			o.call(0, "outbox_add", "outbox", "install") // it must keep the rights
			o.ok(add())
		})
	}
}

// newUser creates a user without rights, and returns its name and its URL.
func (o *installation) newUser(s databaseServer) (name, address string) {
	name, password := servers.UniqueName("clerk"), servers.UniqueName("s")
	create, drop := "CREATE USER %s IDENTIFIED BY '%s'", "DROP USER %s"
	if s.dialect == sqlstore.PostgreSQL {
		create, drop = "CREATE USER %s PASSWORD '%s'", "DROP OWNED BY %s; DROP USER %[1]s"
	}
	o.exec(fmt.Sprintf(create, name, password))
	o.t.Cleanup(func() {
		_, err := o.db.Exec(fmt.Sprintf(drop, name))
		o.ok(err)
	})
	u, err := url.Parse(o.url)
	o.ok(err)
	u.User = url.UserPassword(name, password)
	return name, u.String()
}
