package console_test

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/browser"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

var recordErrors = flag.Bool("record", false, "write the errors of TestCommonMistakes into internal/records/errortext/testdata")

// TestCommonMistakes makes each mistake with two messages, and looks at the log, at dead causes,
// and at the console of a viewer.
func TestCommonMistakes(t *testing.T) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "pq", "mysql", "MySQL"}, func(t *testing.T, d drivers.Driver) {
		if d.Dialect == sqlstore.PostgreSQL {
			servers.Long(t) // pgxstore is the short test
		}
		s, store := newFaultySite(t, d)
		spell := strings.NewReplacer()
		if d.Dialect == sqlstore.MariaDB {
			spell = strings.NewReplacer("$1", "?", "$2", "?")
		}
		makeMistakes(s, store, func(ctx context.Context, tx *sql.Tx, x *sale) {
			x.exec = func(query string, args ...any) error {
				return onlyError(tx.ExecContext(ctx, spell.Replace(query), args...))
			}
			x.scan = func(into any, query string, args ...any) error {
				return tx.QueryRowContext(ctx, spell.Replace(query), args...).Scan(into)
			}
			x.query = func(query string) (interface{ Next() bool }, error) { return tx.QueryContext(ctx, query) } //nolint:rowserrcheck // the mistake under test
		})
	})
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		s, _ := newFaultySite(t, drivers.Named(t, "pgx"))
		pool, err := pgxstore.Open(t.Context(), s.url)
		must.Succeed(s, err)
		t.Cleanup(pool.Close)
		makeMistakes(s, pgxstore.New(pool, pgxstore.Config{}), func(ctx context.Context, tx pgx.Tx, x *sale) {
			x.exec = func(query string, args ...any) error { return onlyError(tx.Exec(ctx, query, args...)) }
			x.scan = func(into any, query string, args ...any) error { return tx.QueryRow(ctx, query, args...).Scan(into) }
			x.query = func(query string) (interface{ Next() bool }, error) { return tx.Query(ctx, query) } //nolint:sqlclosecheck // the mistake under test
		})
	})
}

func onlyError[T any](_ T, err error) error { return err }

func newFaultySite(t *testing.T, d drivers.Driver) (*site, *sqlstore.Store) {
	s := &site{T: t, driver: d, url: d.URL(t)}
	store := s.connect(s.url)
	s.store = whole.Backend(store)
	must.Succeed(s, store.Migrate(t.Context()))
	for _, statement := range faultyTables {
		must.Succeed(s, onlyError(s.db.ExecContext(t.Context(), statement)))
	}
	return s, store
}

// makeMistakes runs the shop until every message has failed. bind gives a sale its transaction.
func makeMistakes[Tx any](s *site, store yekbar.Store[Tx], bind func(context.Context, Tx, *sale)) {
	running, stop := context.WithCancel(s.Context())
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			<-running.Done()
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer provider.Close()
	defer stop()
	logFile, err := os.Create(filepath.Join(s.TempDir(), "log"))
	must.Succeed(s, err)
	defer logFile.Close()
	never := yekbar.Backoff{Min: time.Hour, Max: time.Hour}
	config := worker.Config{MaxAttempts: 1, FailureLimit: -1, Concurrency: 2, Backoff: never, Release: "v7.1", Logger: slog.New(slog.NewJSONHandler(logFile, nil))}

	out, err := outbox.New(store, outbox.Config{})
	must.Succeed(s, err)
	publisher, err := natsbroker.OpenPublisher(running, servers.NATS(s))
	must.Succeed(s, err)
	defer func() { _ = publisher.Close(s.Context()) }()
	relay, err := outbox.NewRelay(store, publisher, outbox.RelayConfig{Backoff: never, Release: config.Release, Logger: config.Logger})
	must.Succeed(s, err)
	charges, err := effect.New("charge", store, (&effect.HTTP{URL: provider.URL}).Do, nil, effect.Config{})
	must.Succeed(s, err)
	calls, err := charges.Worker(config)
	must.Succeed(s, err)

	b := membroker.New(membroker.Config{Capabilities: membroker.Typical(), Topics: []string{"shop", "rates"}})
	handlers := map[string]yekbar.Handler[Tx]{}
	for i, mistake := range mistakes {
		handlers[mistake.name] = yekbar.JSON(func(ctx context.Context, tx Tx, m *yekbar.Message, x sale) error {
			x.payload, x.provider = m.Payload, provider.URL
			x.charge = func(m *yekbar.Message) error { return charges.Plan(ctx, tx, m) }
			x.send = func(m *yekbar.Message) error { return out.Add(ctx, tx, m) }
			bind(ctx, tx, &x)
			return mistake.handle(&x)
		})
		for j, payload := range faultyPayloads {
			m := &yekbar.Message{ID: fmt.Sprintf("order-%d.%d", i, j), Topic: "shop", Type: mistake.name, Payload: []byte(payload)}
			if mistake.name == "call without ctx" {
				m.Topic = "rates"
			}
			must.Succeed(s, b.Publisher().Publish(running, []*yekbar.Message{m}))
		}
	}
	consume := func(name string, timeout time.Duration) *worker.Worker {
		consumer, err := yekbar.NewConsumer(name, store, yekbar.ByType(handlers), yekbar.Config{Timeout: timeout})
		must.Succeed(s, err)
		w, err := worker.New(b.Source(name), consumer, config)
		must.Succeed(s, err)
		return w
	}
	shop, rates, ended := consume("shop", patience), consume("rates", time.Second), make(chan error, 1)
	go func() { ended <- worker.RunAll(running, shop, rates, calls, relay) }()
	defer func() {
		stop()
		must.Succeed(s, <-ended)
	}()
	causes := s.awaitCauses()
	s.wantPrinted(causes)
	await.Success(s, func() error { return missingInLog(logFile.Name(), causes) })
	s.wantShown(causes)
	if *recordErrors {
		s.record(causes)
	}
}

// awaitCauses returns the cause of each mistake, once that has both of its messages.
func (s *site) awaitCauses() (causes []*operate.Cause) {
	op, err := operate.New(s.store)
	must.Succeed(s, err)
	await.Success(s, func() error {
		found, err := op.Causes(s.Context(), "")
		rest := slices.Concat(found.Causes, found.Parked, found.Outbox)
		for _, p := range found.Problems {
			if p.Consumer == "charge" { // its calls wait without an error
				rest = append(rest, &operate.Cause{Messages: len(faultyPayloads), Error: p.Text})
			}
		}
		causes = nil
		for _, m := range mistakes {
			i := slices.IndexFunc(rest, func(c *operate.Cause) bool {
				return c.Messages == len(faultyPayloads) && regexp.MustCompile(m.cause).MatchString(c.Error)
			})
			if i < 0 {
				err = errors.Join(err, fmt.Errorf("%s: no cause matches %s", m.name, m.cause))
				continue
			}
			causes = append(causes, rest[i])
			rest = slices.Delete(rest, i, i+1)
		}
		for _, c := range rest {
			err = errors.Join(err, fmt.Errorf("%d messages have the cause %s", c.Messages, c.Error))
		}
		return err
	})
	return causes
}

func (s *site) wantPrinted(causes []*operate.Cause) {
	out, err := exec.CommandContext(s.Context(), servers.Build(s, "cmd/yekbar"), "dead", "causes", "--database", s.url).CombinedOutput()
	s.Logf("%s", out)
	must.Succeed(s, err)
	for _, c := range causes {
		want := c.Topic + `\n +` + regexp.QuoteMeta(c.Error)
		if c.Newest != "" {
			want += `\n(.*newest.*\n)?.*when: .*in release v7.1\n`
		}
		if !regexp.MustCompile(want).Match(out) {
			s.Errorf("dead causes doesn't print %s with its time and release", c.Error)
		}
	}
}

// missingInLog wants each cause in the log, and one stack for each panic and for the call that hangs.
func missingInLog(file string, causes []*operate.Cause) error {
	log, err := os.ReadFile(file)
	rest, stacks := slices.Clone(causes), 0
	for line := range strings.Lines(string(log)) {
		var entry struct{ Error, Stack string }
		err = errors.Join(err, json.Unmarshal([]byte(line), &entry))
		rest = slices.DeleteFunc(rest, func(c *operate.Cause) bool {
			return errortext.Matches(entry.Error, c.Error) || c.Newest == "" && strings.Contains(entry.Error, "401 Unauthorized")
		})
		if strings.Contains(entry.Stack, "mistakes_shop_test.go") {
			stacks++
		}
	}
	if len(rest) > 0 || stacks != 5 {
		return fmt.Errorf("the log lacks %d causes, and has %d stacks, want 5:\n%s", len(rest), stacks, log)
	}
	return err
}

// wantShown wants the facts of each cause in a list of the console, and no text of an error on any page.
func (s *site) wantShown(causes []*operate.Cause) {
	var err error
	s.handler, err = console.New(s.store, console.Config{
		Logger: quiet, ReadTimeout: patience,
		User: func(*http.Request) (console.User, bool) { return console.User{Name: "viewer", View: true}, true },
	})
	must.Succeed(s, err)
	views := []view{
		{name: "overview", shows: "#flow"},
		{name: "dead", address: "failures", shows: ".causes"},
		{name: "parked", address: "failures?state=parked", shows: ".causes"},
		{name: "effects", address: "effects", shows: ".filters"},
		{name: "outbox", address: "outbox?state=waiting", shows: "td.error"},
		{name: "message", address: "message?id=order-0.0", shows: ".last time"},
	}
	tags, lists, addresses := regexp.MustCompile(`<[^>]*>`), "", []string{"./"}
	textOf := func(page answer) string { return html.UnescapeString(tags.ReplaceAllString(page.html, "")) }
	await.Success(s, func() error { // the relay reports its failures some seconds later
		overview := textOf(s.get("./"))
		for _, word := range []string{"don’t fit the database", "ordres", "401 Unauthorized", "fetchRate"} {
			if !strings.Contains(overview, word) {
				return fmt.Errorf("the overview lacks %q: %s", word, overview)
			}
		}
		return nil
	})
	for _, v := range views {
		lists += textOf(s.get(v.address))
	}
	for i, c := range causes {
		addresses = append(addresses, fmt.Sprintf("message?id=order-%d.1", i))
		if !regexp.MustCompile(mistakes[i].facts).MatchString(lists) {
			s.Errorf("the console lists %s without %s", c.Error, mistakes[i].facts)
		}
	}
	for _, page := range s.crawl(addresses...) {
		if data := regexp.MustCompile(`.{0,80}\b(` + strings.Join(hiddenWords, "|") + `)\b`).FindString(page.html); data != "" {
			s.Errorf("%s shows %s", page.address, data)
		}
	}
	if !testing.Short() {
		web := httptest.NewServer(s.handler)
		defer web.Close()
		lookAt(s.T, browser.Start(s).NewPage(s, browser.Options{}), web.URL+"/", "-mistakes-"+filepath.Base(s.Name()), views)
	}
}

// record writes the table of TestErrorsOfRealDrivers.
func (s *site) record(causes []*operate.Cause) {
	var entries []string
	for i, c := range causes {
		text, stamp := plain.Unstamp(cmp.Or(c.Newest, c.Error))
		stamp.At = time.Unix(0, 0)
		entries = append(entries, mistakes[i].name+"\n"+stamp.On(text)+"\n"+c.Error+"\n")
	}
	name := strings.NewReplacer("mysql", "mariadb", "MySQL", "mysql").Replace(filepath.Base(s.Name()))
	must.Succeed(s, os.WriteFile("../../../internal/records/errortext/testdata/"+name+".txt", []byte(strings.Join(entries, "\n")), 0o644))
}
