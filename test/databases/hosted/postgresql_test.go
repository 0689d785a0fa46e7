package hosted_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// A site is a PostgreSQL server that takes only connections with TLS and SCRAM, except from
// its administrator. The user shop also needs a certificate, and has only the documented rights.
type site struct {
	program      // as shop
	server       *servers.Server
	certificates servers.Certificates
	admin        *sql.DB
	serviceURL   string // as shop, with the driver's own options
}

func newSite(t *testing.T) *site {
	servers.Long(t)
	t.Parallel()
	c := servers.NewCertificates(t)
	rules := filepath.Join(filepath.Dir(c.CA), "pg_hba.conf")
	err := os.WriteFile(rules, []byte(`host all tester 127.0.0.1/32 scram-sha-256
hostssl shop shop_owner 127.0.0.1/32 scram-sha-256
hostssl shop shop 127.0.0.1/32 scram-sha-256 clientcert=verify-full
`), 0o600)
	if err := errors.Join(err, os.Chmod(rules, 0o644)); err != nil {
		t.Fatal(err)
	}
	server := servers.StartPostgreSQL(t, servers.Options{Fsync: true, Settings: map[string]string{
		"ssl": "on", "ssl_ca_file": c.CA, "ssl_cert_file": c.Server, "ssl_key_file": c.PostgreSQLKey,
		"hba_file": rules, "password_encryption": "scram-sha-256",
	}})
	execute(t, open(t, server.URL()), "CREATE DATABASE shop", "REVOKE TEMPORARY ON DATABASE shop FROM PUBLIC",
		"CREATE ROLE shop LOGIN PASSWORD '"+password+"'", "CREATE ROLE shop_owner LOGIN PASSWORD '"+password+"'")
	s := &site{
		program: program{t, urlOf(server, "shop", "shop", "password_file="+passwordFile(t), "tls_ca="+c.CA, "tls_cert="+c.Client, "tls_key="+c.ClientKey)},
		server:  server, certificates: c, admin: open(t, strings.Replace(server.URL(), "/postgres?", "/shop?", 1)),
		serviceURL: urlOf(server, "shop", "shop", "password="+strings.ReplaceAll(url.QueryEscape(password), "+", "%20"),
			"sslmode=verify-full", "sslrootcert="+c.CA, "sslcert="+c.Client, "sslkey="+c.ClientKey),
	}
	execute(t, s.admin, documentedGrants(t, "shop_owner")...)
	program{t, urlOf(server, "shop_owner", "shop", "password_env=SHOP_PASSWORD", "tls_ca="+c.CA)}.want(0, "migrated the tables", "migrate")
	execute(t, s.admin, documentedGrants(t, "shop")...)
	execute(t, s.admin, "CREATE TABLE public.sales (id text)", "GRANT SELECT, INSERT ON sales TO shop") // the service's own
	return s
}

// documentedGrants returns the statements of docs/production/database-access.md that grant rights to a user.
func documentedGrants(t *testing.T, user string) []string {
	page := must.Get(os.ReadFile("../../../docs/production/database-access.md"))
	grants := regexp.MustCompile(`(?m)^    GRANT .* TO `+user+`;$`).FindAllString(string(page), -1)
	if grants == nil {
		t.Fatalf("docs/production/database-access.md grants nothing to %s", user)
	}
	return grants
}

// await waits until a table has n rows that meet a condition.
func (s *site) await(n int, from string) {
	s.Helper()
	if s.Failed() {
		s.FailNow() // it would wait in vain
	}
	await.Success(s, func() error {
		var got int
		if err := s.admin.QueryRow("SELECT count(*) FROM " + from).Scan(&got); err != nil || got == n {
			return err
		}
		return fmt.Errorf("%s: %d rows, want %d", from, got, n)
	})
}

func TestPostgreSQLWithTLSAndTheDocumentedRights(t *testing.T) {
	t.Parallel()
	t.Run("pgxstore", func(t *testing.T) {
		s := newSite(t)
		pool := must.Get(pgxstore.Open(t.Context(), s.serviceURL))
		defer pool.Close()
		runShop(s, pgxstore.New(pool, pgxstore.Config{Announce: true}), pgx.Tx.Exec)
	})
	t.Run("sqlstore", func(t *testing.T) {
		s := newSite(t)
		runShop(s, sqlstore.New(open(s.T, s.serviceURL), sqlstore.PostgreSQL, sqlstore.Config{}), (*sql.Tx).ExecContext)
	})
}

// runShop uses every part of Yekbar. Orders come from a queue table. Each one is a sale, an
// invoice in the outbox, and a call that charges a card.
func runShop[Tx, Result any](s *site, store yekbar.Store[Tx], exec func(Tx, context.Context, string, ...any) (Result, error)) {
	var repaired atomic.Bool
	box := must.Get(outbox.New(store, outbox.Config{}))
	charge := must.Get(effect.New("charge-card", store, func(_ context.Context, c *effect.Call) ([]byte, error) {
		if c.ID == "card-unclear" {
			return nil, errors.New("no answer")
		}
		return nil, nil
	}, nil, effect.Config{}))
	sell := func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		switch {
		case m.ID == "dead" && !repaired.Load():
			return yekbar.Permanent(errors.New("no such article"))
		case m.ID == "parked" && !repaired.Load():
			return yekbar.RetryAfter(errors.New("no price yet"), time.Hour)
		}
		_, err := exec(tx, ctx, "INSERT INTO sales VALUES ($1)", m.ID)
		return errors.Join(err, box.AddOrdered(ctx, tx, &yekbar.Message{Topic: "invoices", OrderingKey: "ann"}), charge.Plan(ctx, tx, &yekbar.Message{ID: "card-" + m.ID}))
	}

	queue := must.Get(sqlbroker.New(open(s.T, s.serviceURL), schema.PostgreSQL, sqlbroker.Config{}))
	publisher := must.Get(sqlbroker.NewPublisher(queue, sqlbroker.PublisherConfig{}))
	for _, id := range []string{"plain", "plain", "unclear", "dead", "parked"} {
		if err := publisher.Publish(s.Context(), []*yekbar.Message{{ID: id, Topic: "orders"}}); err != nil {
			s.Fatal(err)
		}
	}
	source := must.Get(sqlbroker.NewSource(s.Context(), queue, sqlbroker.SourceConfig{Queue: "orders", Keep: time.Hour}))
	config := worker.Config{Logger: slog.New(slog.NewTextHandler(s.Output(), nil))}
	inventory := must.Get(worker.New(source, must.Get(yekbar.NewConsumer("inventory", store, sell, yekbar.Config{})), config))
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	stop := func() { cancel(); running.Wait() }
	defer stop()
	running.Go(func() {
		if err := worker.RunAll(ctx, inventory, must.Get(charge.Worker(config))); err != nil {
			s.Error(err)
		}
	})

	s.await(2, "sales")
	s.await(2, "yekbar.held_messages WHERE consumer_name = 'inventory'")
	s.await(1, "yekbar.held_messages WHERE consumer_name = 'charge-card' AND state = 'dead'")
	s.want(0, "inventory", "status")
	s.want(0, "no such article", "dead", "causes")
	s.want(0, "no price yet", "parked", "show", "inventory", "parked")
	s.want(0, "unclear", "effects", "list")
	s.want(0, "invoices", "outbox", "list")
	change := func(args ...string) { s.Helper(); s.want(0, "", append(args, "--reason", "a test")...) }
	change("pause", "inventory")
	change("dead", "discard", "inventory", "dead")
	change("dead", "restore", "inventory", "dead")
	repaired.Store(true)
	change("dead", "replay", "inventory", "dead")
	change("parked", "now", "inventory", "parked")
	change("resume", "inventory")
	change("effects", "resolve", "charge-card", "card-unclear", "--done")
	s.await(4, "sales")
	s.await(0, "yekbar.held_messages")

	var position, id string
	if err := s.admin.QueryRow("SELECT position, event_id FROM yekbar.outbox_messages").Scan(&position, &id); err != nil {
		s.Fatal(err)
	}
	change("outbox", "discard", position)
	change("outbox", "restore", id)
	relay := subprocess.Launch(s, s.command("relay", "--listen", "--to", "sql:"+s.url))
	s.await(4, "yekbar.queue_messages WHERE queue = 'invoices'")
	s.want(0, "ok rights", "doctor", "--broker", "sql:"+s.url+"&topic=orders&keep=1h", "--consumer", "inventory")
	if err := relay.Stop(syscall.SIGINT); err != nil {
		s.Error("relay:", err)
	}

	orders := must.Get(httpkey.New("shop", store, func(_ http.ResponseWriter, r *http.Request, tx Tx) error {
		_, err := exec(tx, r.Context(), "INSERT INTO sales VALUES ('request')")
		return err
	}, httpkey.Config{Caller: func(*http.Request) string { return "ann" }}))
	for range 2 {
		r, answer := httptest.NewRequestWithContext(s.Context(), http.MethodPost, "/orders", nil), httptest.NewRecorder()
		r.Header.Set("Idempotency-Key", "8e03978e-40d5")
		orders.ServeHTTP(answer, r)
		if answer.Code != http.StatusOK {
			s.Errorf("the request got %d %s", answer.Code, answer.Body)
		}
	}

	stop()
	s.await(5, "sales")
	s.want(0, "applied", "claims", "show", "inventory", "plain")
	change("claims", "forget", "inventory", "plain")
	change("import", "--table", "sales", "--id-column", "id", "--consumer", "billing", "--new")
	change("prune", "inventory", "--retention", "30d")
	change("rewind", "inventory", "--broker", "sql:"+s.url+"&topic=orders&keep=1h", "--workers-stopped")
	change("consumers", "confirm", "inventory", "--subscription", "sql orders2")
	s.want(0, "a test", "audit", "inventory")
	if log := s.server.Log(); strings.Contains(log, "permission denied") {
		s.Errorf("the server has refused a statement:\n%s", log)
	}
}

// The demo's processes, its proxy and pgbench need the password and the certificates too.
func TestPostgreSQLWithAClientCertificate(t *testing.T) {
	s := newSite(t)
	wantCertificatesChecked(t, s.server, "shop", s.certificates)
	execute(t, s.admin, "GRANT CREATE ON DATABASE shop TO shop")
	s.want(0, "EXACT", "demo", "--database", s.url, "--broker", "sql:", "--orders", "200", "--kills", "2", "--chaos")
	s.want(0, "", "bench", "--rounds", "1", "--time", "100ms", "--clients", "1")
}
