package examples_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

type object = map[string]any

// A story has series with one value a minute, and what queries return after half an hour.
type story struct{ series, checks []object }

// add adds a series of a pod. The pods of all services have the same job, and the same consumer.
func (s *story) add(metric, service, pod, values string) {
	name, labels, _ := strings.Cut(metric, " ")
	if !strings.HasPrefix(name, "yekbar_outbox") {
		service += `, messaging_consumer_group_name="inventory"`
	}
	s.series = append(s.series, object{"values": values, "series": fmt.Sprintf(
		`%s{job="pods", %s, instance=%[3]q, pod=%[3]q, node=%[3]q, pod_template_hash=%[3]q, %s}`, name, service, pod, labels)})
}

// want expects a query to have one value, or none.
func (s *story) want(query string, values ...int) {
	samples := []object{}
	for _, v := range values {
		samples = append(samples, object{"labels": "{}", "value": v})
	}
	s.checks = append(s.checks, object{"expr": query, "eval_time": "30m", "exp_samples": samples})
}

func promtool(t *testing.T, stories []*story) {
	t.Helper()
	program := servers.Promtool(t)
	var tests []object
	for _, s := range stories {
		tests = append(tests, object{"interval": "1m", "input_series": s.series, "promql_expr_test": s.checks})
	}
	path := filepath.Join(t.TempDir(), "test.yml")
	text := must.Get(json.Marshal(object{"rule_files": []string{must.Get(filepath.Abs(monitoring + "alerts.yml"))}, "tests": tests}))
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), program, "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// faults has for each alert its metric, a healthy series, and one that raises the alert.
var faults = map[string]struct{ metric, healthy, faulty string }{
	"YekbarWorkerUnhealthy":    {"yekbar_worker_healthy", "1x30", "0x30"},
	"YekbarNoWorker":           {"yekbar_worker_healthy", "1x30", "1x10 stale"},
	"YekbarMessagesLost":       {"yekbar_open_losses", "1x10 0x20", "0x10 1x20"},
	"YekbarDeadMessages":       {`yekbar_held_messages yekbar_state="dead", yekbar_reason="permanent"`, "0x30", "1x30"},
	"YekbarUnknownEffects":     {`yekbar_held_messages yekbar_state="dead", yekbar_reason="unknown"`, "0x30", "1x30"},
	"YekbarParkedTooLong":      {"yekbar_parked_age_seconds", "0x30", "4000x30"},
	"YekbarNoProgress":         {`yekbar_worker_messages_total yekbar_outcome="applied"`, "0+1x30", "0+1x15 15x14"},
	"YekbarConsumerLag":        {"yekbar_worker_lag_seconds", "0+1x30", "400+1x30"},
	"YekbarClaimsPileUp":       {"yekbar_prune_behind_seconds", "0x30", "90000x30"},
	"YekbarOutboxStuck":        {"yekbar_outbox_age_seconds", "0x30", "100x30"},
	"YekbarOutboxDeadMessages": {`yekbar_outbox_messages yekbar_state="dead"`, "0x30", "1x30"},
	"YekbarOutboxUnreadable":   {"yekbar_outbox_readable", "1x30", "0x30"},
	"YekbarPaused":             {`yekbar_worker_paused yekbar_cause="person"`, "1x10 0x20", "1x30"},
	"YekbarPausedAfterRestore": {`yekbar_worker_paused yekbar_cause="restore"`, "0x30", "0x27 1x2"},
	"YekbarFormerNameRuns":     {`yekbar_worker_paused yekbar_cause="rename"`, "1x3 stale", "1x30"},
	"YekbarDatabaseRestored":   {"yekbar_database_restored", "1x10 0x20", "1x30"},
	"YekbarRecoveryUnfinished": {"yekbar_recovery_age_seconds", "0+60x30", "3000+60x30"},
	"YekbarDatabaseDoesNotFit": {`messaging_process_duration_seconds_count error_type="environment"`, "1x10 5x20", "0+1x30"},
	"YekbarSlowTenants":        {"yekbar_worker_slow_tenants", "0x30", "1x30"},
	"YekbarSettingChanged":     {"yekbar_changed_settings", "0x30", "1x30"},
	"YekbarWarnings":           {"yekbar_worker_warnings", "0x30", "1x30"},
	"YekbarAlarmsUnreadable":   {"yekbar_database_readable", "1x30", "0x30"},
	"YekbarOutboxPaused":       {"yekbar_outbox_paused", "0x30", "1x30"},
	"YekbarRelayUnhealthy":     {"yekbar_unhealthy_relays", "0x30", "1x30"},
	"YekbarOutboxNoProgress":   {`messaging_client_sent_messages_total error_type="unroutable"`, "1x10 5x20", "0+1x30"},
}

// Whichever label tells two services apart, each has its own alert. A healthy service hides
// none, and neither does one whose alert is firing already.
func TestServicesThatShareAJobHaveTheirOwnAlerts(t *testing.T) {
	t.Parallel()
	s := &story{} // one for all cases, because promtool needs long to begin a story
	for _, alert := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(string(must.Get(os.ReadFile(monitoring+"alerts.yml"))), -1) {
		f, ok := faults[alert[1]]
		if !ok {
			if !slices.ContainsFunc(situations, func(s situation) bool { return slices.Contains(s.alerts, alert[1]) }) {
				t.Errorf("add %s to faults or to situations", alert[1])
			}
			continue
		}
		for _, label := range []string{"namespace", "stage"} {
			own := fmt.Sprintf("case=%q", alert[1]+label)
			label = own + ", " + label
			s.add(f.metric, label+`="production"`, "a", f.faulty)
			s.add(f.metric, label+`="staging"`, "b", f.healthy)
			s.add(f.metric, label+`="test"`, "c", f.faulty)
			if alert[1] == "YekbarNoProgress" { // in each service, another pod has only failures
				for _, service := range []string{`="production"`, `="staging"`, `="test"`} {
					s.add(`yekbar_held_messages yekbar_state="parked", yekbar_reason="delayed"`, label+service, "d", "10x30")
					s.add(`yekbar_worker_messages_total yekbar_outcome="failed"`, label+service, "d", "0 1x14 2x14")
				}
			}
			s.want(fmt.Sprintf(`count(ALERTS{alertstate="firing", alertname=%q, %s=~"production|test"})`, alert[1], label), 2)
			s.want("count(ALERTS{"+own+"})", 2)
		}
	}
	rollout := &story{}
	rollout.add(`yekbar_worker_healthy app_kubernetes_io_version="1", otel_scope_version="1"`, `namespace="production"`, "old", "1x10 stale")
	rollout.add(`yekbar_worker_healthy app_kubernetes_io_version="2", otel_scope_version="2"`, `namespace="production"`, "new", "_x10 1x20")
	rollout.want(`count(ALERTS)`)
	replicas := &story{}
	for _, pod := range []string{"a", "b"} {
		replicas.add(faults["YekbarDeadMessages"].metric, `namespace="production"`, pod, "1x30")
	}
	replicas.want(`count(ALERTS)`, 1)
	promtool(t, []*story{s, rollout, replicas})
}

// Production has two pods and no relay. Staging has one pod and a relay.
func TestTheDashboardCountsEachServiceOfAJobOnce(t *testing.T) {
	t.Parallel()
	s := &story{}
	for pod, c := range map[string]struct{ namespace, held, relays string }{"a": {"production", "3", "0"}, "b": {"production", "3", "0"}, "c": {"staging", "4", "1"}} {
		service := fmt.Sprintf("namespace=%q", c.namespace)
		for _, alert := range []string{"YekbarDeadMessages", "YekbarUnknownEffects", "YekbarOutboxDeadMessages"} {
			s.add(faults[alert].metric, service, pod, c.held+"x30")
		}
		s.add("yekbar_outbox_relays", service, pod, c.relays+"x30")
	}
	lists := regexp.MustCompile(`without \([^)]*kubernetes[^)]*\)`)
	all := lists.FindAllString(strings.Join(strings.Fields(string(must.Get(os.ReadFile(monitoring+"alerts.yml")))), " "), -1)
	for _, q := range dashboardQueries(t) {
		all = append(all, lists.FindAllString(q.Expr, -1)...)
		query := "min(" + strings.ReplaceAll(q.Expr, `job=~"inventory"`, `job=~"pods"`) + ")"
		switch {
		case strings.Contains(query, "yekbar_held_messages"), strings.Contains(query, "yekbar_outbox_messages"):
			s.want(query, 7)
		case strings.Contains(query, "yekbar_outbox_relays"):
			s.want(query, 0)
		}
	}
	if len(slices.Compact(all)) != 1 {
		t.Errorf("the alerts and the dashboard list different labels of a process: %q", all)
	}
	promtool(t, []*story{s})
}
