package repo

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

const (
	alertsPage = "docs/production/alerts.md"
	alertRules = "otelyekbar/monitoring/alerts.yml"
)

// sightings say where the source names things that need a person.
var sightings = []struct {
	files   string
	pattern *regexp.Regexp
}{
	{"console/needs*.go", regexp.MustCompile(`(?:rank\w+, "\w+", |Title: +|title := )v\.t\("(?:[^"|]*\|)?([^"]+)"`)},
	{"cmd/yekbar/internal/terminal/status*.go", regexp.MustCompile(`"  (?:%d )?([A-Z][A-Z ]*[A-Z])\b`)},
	{"internal/operator/doctor/*.go", regexp.MustCompile(`"([a-z][\w ]*)", (?:Warning|Problem|level),`)},
	{"internal/operator/doctor/*.go", regexp.MustCompile(`\b[Cc]heck\w* += "([^"]+)"`)},
}

// alertsFor has the alerts that report a problem while nobody looks at the console or runs a command.
var alertsFor = map[string][]string{
	// The needs of the console's overview.
	"The database was restored":                 {"YekbarDatabaseRestored"},
	"… is paused":                               {"YekbarPaused", "YekbarPausedAfterRestore", "YekbarFormerNameRuns"},
	"… has paused itself: every message fails":  {"YekbarWorkerUnhealthy"},
	"A worker of … is unhealthy":                {"YekbarWorkerUnhealthy"},
	"No worker of … runs":                       {"YekbarNoWorker"},
	"The broker has lost messages of …":         {"YekbarMessagesLost"},
	"… calls of … may have been made":           {"YekbarUnknownEffects"},
	"… messages are dead":                       {"YekbarDeadMessages"},
	"… messages of … wait behind a dead letter": {"YekbarDeadMessages", "YekbarUnknownEffects"},
	"… makes no progress":                       {"YekbarNoProgress", "YekbarParkedTooLong"},
	"… is … behind":                             {"YekbarConsumerLag"},
	"… tenants of … are slow":                   {"YekbarSlowTenants"},
	"Messages of … don’t fit the database":      {"YekbarDatabaseDoesNotFit"},
	"A setting has changed":                     {"YekbarSettingChanged"},
	"No relay sends the outbox":                 {"YekbarOutboxStuck"},
	"A relay of the outbox is unhealthy":        {"YekbarRelayUnhealthy"},
	"Messages of the outbox are late":           {"YekbarOutboxStuck", "YekbarOutboxNoProgress"},
	"Messages of the outbox have no route":      {"YekbarOutboxNoProgress"},
	"… messages of the outbox were not sent":    {"YekbarOutboxDeadMessages"},

	// The marks of yekbar status.
	"CLAIMS LOST":   {"YekbarDatabaseRestored"},
	"PAUSED":        {"YekbarPaused", "YekbarPausedAfterRestore", "YekbarFormerNameRuns"},
	"PAUSED ITSELF": {"YekbarWorkerUnhealthy"},
	"UNHEALTHY":     {"YekbarWorkerUnhealthy"},
	"MISSING":       {"YekbarMessagesLost"},
	"NO PROGRESS":   {"YekbarNoProgress", "YekbarParkedTooLong"},

	// The checks of yekbar doctor.
	"consumers":    {"YekbarNoWorker"},
	"effects":      {"YekbarNoWorker"},
	"workers":      {"YekbarNoWorker"},
	"outbox":       {"YekbarOutboxStuck", "YekbarRelayUnhealthy"},
	"loss":         {"YekbarDatabaseRestored"},
	"restore":      {"YekbarDatabaseRestored"},
	"messages":     {"YekbarMessagesLost"},
	"settings":     {"YekbarSettingChanged", "YekbarNoWorker"},
	"warnings":     {"YekbarWarnings"},
	"connection":   {"YekbarWorkerUnhealthy", "YekbarNoWorker", "YekbarAlarmsUnreadable", "YekbarOutboxUnreadable"},
	"server":       {"YekbarWorkerUnhealthy", "YekbarNoWorker", "YekbarAlarmsUnreadable", "YekbarOutboxUnreadable"},
	"schema":       {"YekbarWorkerUnhealthy", "YekbarNoWorker", "YekbarAlarmsUnreadable", "YekbarOutboxUnreadable"},
	"tables":       {"YekbarWorkerUnhealthy", "YekbarNoWorker", "YekbarAlarmsUnreadable", "YekbarOutboxUnreadable"},
	"engines":      {"YekbarWorkerUnhealthy", "YekbarNoWorker", "YekbarAlarmsUnreadable", "YekbarOutboxUnreadable"},
	"rights":       {"YekbarWorkerUnhealthy", "YekbarNoWorker", "YekbarAlarmsUnreadable", "YekbarOutboxUnreadable"},
	"subscription": {"YekbarWorkerUnhealthy", "YekbarNoWorker", "YekbarAlarmsUnreadable", "YekbarOutboxUnreadable"},
	"broker":       {"YekbarWarnings"},
	"deliveries":   {"YekbarWarnings"},
	"retention":    {"YekbarWarnings"},
	"durability":   {"YekbarWarnings"}, // only for the settings of the service's own sessions
	"size":         {"YekbarClaimsPileUp"},
}

// withoutAlert has the problems that have no alert.
var withoutAlert = []string{
	// The overview shows the doctor's checks under this title, and each check has its own entry.
	"A check has found a problem",
	// These change only with a migration, a deploy or a restore, after which a person runs the doctor.
	"indexes", "functions", "objects", "isolation",
	// These are about the server, and belong to its own monitoring.
	"replication", "cluster", "transactions", "clock",
}

// Each need of the overview, each mark of the status and each check of the doctor has an alert,
// or a reason why there is none.
func TestWhateverNeedsAPersonHasAnAlert(t *testing.T) {
	t.Chdir(top)
	placeholder := regexp.MustCompile(`\{\d\}`)

	for _, s := range sightings {
		var source strings.Builder
		for _, file := range must.Get(filepath.Glob(s.files)) {
			if !strings.HasSuffix(file, "_test.go") {
				source.WriteString(readFile(t, file))
			}
		}

		found := s.pattern.FindAllStringSubmatch(source.String(), -1)
		if len(found) == 0 {
			t.Errorf("nothing in %s matches %s: this test looks for the wrong thing", s.files, s.pattern)
		}
		for _, m := range found {
			name := placeholder.ReplaceAllString(m[1], "…")
			if alertsFor[name] == nil && !slices.Contains(withoutAlert, name) {
				t.Errorf("%s has %q: add it to alertsFor, or with a reason to withoutAlert", s.files, name)
			}
		}
	}
}

func TestOnlyAlertsThatExistAreNamed(t *testing.T) {
	t.Chdir(top)
	named := slices.Concat(slices.Collect(maps.Values(alertsFor))...)
	for _, m := range regexp.MustCompile("`(Yekbar\\w+)`").FindAllStringSubmatch(readFile(t, alertsPage), -1) {
		named = append(named, m[1])
	}

	rules := readFile(t, alertRules)
	for _, name := range named {
		if !strings.Contains(rules, "alert: "+name+"\n") {
			t.Errorf("there is no alert %s", name)
		}
	}
}

// The guide has one row for each alert, under the heading of its severity.
func TestEachAlertHasARunbook(t *testing.T) {
	t.Chdir(top)
	critical, warning, _ := strings.Cut(readFile(t, alertsPage), "\n## Warnings")
	sections := map[string]string{"critical": critical, "warning": warning}
	rules := regexp.MustCompile(`(?s)alert: (\w+).*?severity: (\w+)`)

	for _, m := range rules.FindAllStringSubmatch(readFile(t, alertRules), -1) {
		name, severity := m[1], m[2]
		row := regexp.MustCompile("(?m)^\\| `" + name + "` \\|.*\\| \\[")
		if !row.MatchString(sections[severity]) {
			t.Errorf("%s needs a row for %s (%s), with a link", alertsPage, name, severity)
		}
	}
}
