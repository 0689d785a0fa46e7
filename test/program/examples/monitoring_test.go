package examples_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const monitoring = "../../../otelyekbar/monitoring/"

// A real Prometheus scrapes the example consumer. Every query of the dashboard and of the
// rules must find data, and faults must raise their alerts. With -v it prints the results.
func TestDashboardAndAlerts(t *testing.T) {
	t.Parallel()
	c := startConsumer(t)
	p := prometheus{t, servers.StartPrometheus(t, fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: inventory, static_configs: [{targets: [%q]}]}]
`, must.Get(filepath.Abs(monitoring+"alerts.yml")), c.address)).URL()}

	c.order(t, "bad", 0)
	queries := append(dashboardQueries(t), p.ruleQueries()...)
	orders, pace := 0, time.Tick(200*time.Millisecond)
	for _, q := range queries {
		await.Success(t, func() error {
			<-pace
			orders++
			c.order(t, fmt.Sprint(orders), 1)
			return p.check(q)
		})
	}
	for _, wrong := range []query{{Expr: "yekbar_worker_health"}, {Expr: "yekbar_worker_healthy", LegendFormat: "{{consumer}}"}} {
		if p.check(wrong) == nil {
			t.Errorf("a wrong name was not noticed in %v", wrong)
		}
	}
	manual := string(must.Get(os.ReadFile("../../../docs/reference/metrics.md")))
	for _, m := range regexp.MustCompile(`# TYPE ((?:yekbar|messaging)_\w+)`).FindAllStringSubmatch(request("http://"+c.address+"/metrics", ""), -1) {
		if !strings.Contains(fmt.Sprint(queries), m[1]) || !strings.Contains(manual, m[1]) {
			t.Errorf("the exporter has %s, which the queries or the manual lack", m[1])
		}
	}

	p.awaitAlerts("YekbarDeadMessages")
	if err := c.nats.Kill(); err != nil {
		t.Fatal(err)
	}
	p.awaitAlerts("YekbarDeadMessages", "YekbarWorkerUnhealthy")
	if err := c.nats.Restart(); err != nil {
		t.Fatal(err)
	}
	p.awaitAlerts("YekbarDeadMessages")
	c.stop()
	p.awaitAlerts("YekbarNoWorker")
}

// A query has a text that names labels of its result.
type query struct{ Expr, LegendFormat string }

func dashboardQueries(t *testing.T) (all []query) {
	var dashboard struct{ Panels []struct{ Targets []query } }
	variables := strings.NewReplacer("$job", "inventory", "$consumer", "inventory", "$__rate_interval", "1m")
	text := variables.Replace(string(must.Get(os.ReadFile(monitoring + "dashboard.json"))))
	if err := json.Unmarshal([]byte(text), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("the dashboard has no panels: %v", err)
	}
	for _, panel := range dashboard.Panels {
		all = append(all, panel.Targets...)
	}
	return all
}

type prometheus struct {
	*testing.T
	url string
}

func (p prometheus) get(path string, data any) {
	answer := request(p.url+"/api/v1/"+path, "")
	if err := json.Unmarshal([]byte(strings.TrimPrefix(answer, "200")), &struct{ Data any }{data}); err != nil {
		p.Fatalf("%s: %s", path, answer)
	}
}

type rule struct {
	Name, Query, State string
	Annotations        map[string]string
}

func (p prometheus) rules() []rule {
	var data struct{ Groups []struct{ Rules []rule } }
	p.get("rules", &data)
	return data.Groups[0].Rules
}

// ruleQueries returns the conditions of the rules without their limits and errors, so that each
// has a result.
func (p prometheus) ruleQueries() (all []query) {
	for _, r := range p.rules() {
		withoutErrors := regexp.MustCompile(`\{error_type[^}]*\}`).ReplaceAllString(r.Query, "")
		conditions := regexp.MustCompile(` [<>] \d+( and | unless (ignoring ?\(\w+\))?|$)`).Split(withoutErrors, -1)
		for _, condition := range conditions[:len(conditions)-1] {
			all = append(all, query{condition, fmt.Sprint(r.Annotations)})
		}
	}
	return all
}

var labelName = regexp.MustCompile(`\{\{(?: \$labels\.)?(\w+)`)

// check returns an error unless a query has a result with the labels that its text names.
func (p prometheus) check(q query) error {
	var data struct {
		Result []struct {
			Metric map[string]string
			Value  [2]any
		}
	}
	p.get("query?query="+url.QueryEscape(q.Expr), &data)
	if len(data.Result) == 0 || data.Result[0].Value[1] == "NaN" {
		return errors.New("no result for " + q.Expr)
	}
	for _, m := range labelName.FindAllStringSubmatch(q.LegendFormat, -1) {
		if optional := m[1] == "error_type" || m[1] == "messaging_destination_template"; !optional && data.Result[0].Metric[m[1]] == "" {
			return fmt.Errorf("the result of %s has no label %s", q.Expr, m[1])
		}
	}
	p.Logf("%s\n%v", q.Expr, data.Result)
	return nil
}

// awaitAlerts waits until exactly these alerts are pending or firing.
func (p prometheus) awaitAlerts(want ...string) {
	p.Helper()
	await.Success(p, func() error {
		var got []string
		for _, r := range p.rules() {
			if r.State != "inactive" {
				got = append(got, r.Name)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("the alerts are %v, want %v", got, want)
		}
		return nil
	})
}
