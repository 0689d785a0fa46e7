package examples_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A watchedShop is the example shop, with a payment provider and a real Prometheus.
type watchedShop struct {
	prometheus
	api, admin, database string
	env                  []string
	db                   *sql.DB

	providerBusy     atomic.Bool // the provider asks for a later try
	refused, charged atomic.Int64
}

// watchShop starts neither the shop nor Prometheus.
func watchShop(t *testing.T) *watchedShop {
	s := &watchedShop{api: freeAddress(), admin: freeAddress(), database: servers.PostgreSQL(t)}
	s.db = drivers.Named(t, "pgx").Open(t, s.database, false)
	provider := httptest.NewServer(http.HandlerFunc(s.charge))
	t.Cleanup(provider.Close)
	s.env = []string{
		"LISTEN=" + s.api, "ADMIN_LISTEN=" + s.admin, "PAYMENTS_URL=" + provider.URL,
		"DATABASE_URL=" + s.database, "NATS_URL=" + servers.StartNATS(t, servers.Options{}).URL(),
	}
	return s
}

// startPrometheus scrapes the shop and further targets. Its rules fire after three seconds.
func (s *watchedShop) startPrometheus(t *testing.T, targets ...string) {
	rules := filepath.Join(t.TempDir(), "alerts.yml")
	quick := regexp.MustCompile(`for: \w+`).ReplaceAll(must.Get(os.ReadFile(monitoring+"alerts.yml")), []byte("for: 3s"))
	must.Succeed(t, os.WriteFile(rules, quick, 0o600))

	s.prometheus = prometheus{t, servers.StartPrometheus(t, fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: shop, static_configs: [{targets: %s, labels: {namespace: production, scaledObject: shop}}]}]
`, rules, must.Get(json.Marshal(append(targets, s.admin))))).URL()}
}

func (s *watchedShop) charge(w http.ResponseWriter, _ *http.Request) {
	if s.providerBusy.Load() {
		s.refused.Add(1)
		w.Header().Set("Retry-After", "10")
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	s.charged.Add(1)
	_, _ = fmt.Fprint(w, `{"status": "paid"}`)
}

func (s *watchedShop) start(t *testing.T) (stop func()) {
	stop = start(t, "shop", s.env)
	awaitAnswer(t, "200", "http://"+s.admin+"/readyz", "")
	return stop
}

func (s *watchedShop) order(key string) {
	awaitAnswer(s.T, "202", "http://"+s.api+"/orders", `{"sku": "tea", "units": 1, "card": "4242"}`, "X-Customer", "ada", "Idempotency-Key", key)
}

func (s *watchedShop) awaitPaid(want int64) {
	s.Helper()
	await.Success(s, func() error {
		var paid int64
		err := s.db.QueryRow("SELECT count(*) FROM orders WHERE payment = 'paid'").Scan(&paid)
		if paid != want || s.charged.Load() != want {
			return fmt.Errorf("%d orders are paid with %d charges, want %d: %w", paid, s.charged.Load(), want, err)
		}
		return nil
	})
}

func (s *watchedShop) awaitResult(expr string) {
	s.Helper()
	await.Success(s, func() error { return s.check(query{Expr: expr}) })
}

// awaitFiring waits until these alerts fire, and no other one is even pending.
func (s *watchedShop) awaitFiring(alerts ...string) {
	s.Helper()
	for _, alert := range alerts {
		s.awaitResult(fmt.Sprintf(`ALERTS{alertname=%q, alertstate="firing"}`, alert))
	}
	s.awaitResult(fmt.Sprintf(`absent(ALERTS{alertname!~%q})`, strings.Join(alerts, "|")))
}

// run runs a command line of the program, and returns its output as one line.
func (s *watchedShop) run(line string) string {
	cmd := exec.CommandContext(s.Context(), servers.Build(s, "cmd/yekbar"), strings.Fields(line)[1:]...)
	cmd.Env = []string{"YEKBAR_DATABASE=" + s.database, "YEKBAR_BY=ada"}
	out, err := cmd.CombinedOutput()
	s.Logf("%s: %v\n%s", line, err, out)
	return strings.Join(strings.Fields(string(out)), " ")
}

// follow runs the command of an alert, and then the command that this one advises.
func (s *watchedShop) follow(alert, advice string) {
	s.Helper()
	rules := s.rules()
	rule := rules[slices.IndexFunc(rules, func(r rule) bool { return r.Name == alert })]
	_, command, _ := strings.Cut(rule.Annotations["description"], "run: ")
	if !strings.Contains(s.run(command), advice) {
		s.Fatalf("%s doesn't advise %s", command, advice)
	}
	s.run(advice)
}

func TestPausesReachARealPrometheus(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := watchShop(t)
	stop := s.start(t)
	s.startPrometheus(t)

	s.run("yekbar pause charge-card --reason maintenance")
	s.awaitFiring("YekbarPaused")
	s.order("1")
	s.follow("YekbarPaused", "yekbar resume charge-card --reason TEXT")
	s.awaitPaid(1)
	s.awaitFiring()

	stop() // a running relay would go on until it renews its lease
	s.run("yekbar pause --all --reason maintenance")
	s.start(t)
	s.awaitFiring("YekbarPaused", "YekbarOutboxPaused")
	s.order("2")
	s.awaitResult("yekbar_outbox_age_seconds > 65")
	s.awaitFiring("YekbarPaused", "YekbarOutboxPaused")
	s.follow("YekbarOutboxPaused", "yekbar resume --all --reason TEXT")
	s.awaitPaid(2)
	s.awaitFiring()

	// This is what a worker of another service stores when it finds that claims are lost.
	store := sqlstore.New(s.db, sqlstore.PostgreSQL, sqlstore.Config{})
	must.Succeed(t, store.SetPaused(t.Context(), "charge-card", true, settings.Alarm()))
	must.Succeed(t, whole.Backend(store).ChangeSettings(t.Context(), "billing", func(s *settings.Settings, now time.Time) { s.LostAt = now }))
	s.awaitFiring("YekbarPausedAfterRestore", "YekbarDatabaseRestored")
	s.order("3")
	s.follow("YekbarPausedAfterRestore", settings.NothingRestored)
	s.awaitPaid(3)
	s.awaitFiring()
}

// The test plays KEDA: it exports the result of the page's query, and starts and stops the shop.
func TestTheShopScalesToZeroAndIsWoken(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := watchShop(t)
	s.env = append(s.env, "SCALES_TO_ZERO=true")
	stop := s.start(t)

	var waiting atomic.Int64
	keda := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "keda_scaler_active{scaler=\"yekbar\"} %d\n", waiting.Load())
	}))
	defer keda.Close()
	awaitWork := func(want int64) {
		await.True(t, 2*time.Minute, fmt.Sprint("the query counts ", want), func() bool {
			waiting.Store(int64(waitingWork(t, s.db, sqlstore.PostgreSQL)))
			return waiting.Load() == want
		})
	}
	s.startPrometheus(t, keda.Listener.Addr().String())
	s.awaitResult("yekbar_worker_running == 1")

	// The broker is empty, and a charge waits for its next try.
	s.providerBusy.Store(true)
	s.order("1")
	await.True(t, 2*time.Minute, "the provider refuses a charge", func() bool { return s.refused.Load() > 0 })
	awaitWork(0)
	stop()
	s.providerBusy.Store(false)

	awaitWork(1)
	s.awaitFiring("YekbarNotStarted")
	stop = s.start(t)
	s.awaitPaid(1)
	awaitWork(0)
	stop()
	s.awaitResult("absent_over_time(yekbar_worker_running[10s])")
	s.awaitFiring()

	// An hour passes.
	must.Get(s.db.Exec("UPDATE yekbar.positions SET saved_at = saved_at - interval '1 hour'"))
	must.Get(s.db.Exec("UPDATE yekbar.consumers SET watermark_called_at = watermark_called_at - interval '1 hour'"))
	for _, command := range []string{"yekbar status", "yekbar doctor"} {
		if out := s.run(command); strings.Count(out, "scaled to zero") != 3 || strings.Contains(out, "start its workers") {
			t.Errorf("%s must show the consumer, the effect and the HTTP handler as scaled to zero", command)
		}
	}
}
