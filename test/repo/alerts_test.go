package repo

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

const alertsPage = "docs/production/alerts.md"

// sightings say where the source names things that need a person.
var sightings = []struct {
	files   string
	pattern *regexp.Regexp
	cell    string // how the page on alerts writes such a name
}{
	{"console/needs*.go", regexp.MustCompile(`(?:rank\w+, "\w+", |Title: +|title := )v\.t\("(?:[^"|]*\|)?([^"]+)"`), "| %s |"},
	{"cmd/yekbar/internal/terminal/status*.go", regexp.MustCompile(`"  (?:%d )?([A-Z][A-Z ]*[A-Z])\b`), "`%s`"},
	{"internal/operator/doctor/*.go", regexp.MustCompile(`"([a-z][\w ]*)", (?:Warning|Problem|level),`), "`%s`"},
	{"internal/operator/doctor/*.go", regexp.MustCompile(`\b[Cc]heck\w* += "([^"]+)"`), "`%s`"},
}

// Each need of the overview, each mark of the status and each check of the doctor has a row on
// the page on alerts. The row names an alert, or says why there is none.
func TestWhateverNeedsAPersonHasAnAlert(t *testing.T) {
	t.Chdir(top)
	_, coverage, _ := strings.Cut(readFile(t, alertsPage), "\n## What the alerts cover")
	answered := regexp.MustCompile("(?m)^\\|.*(`Yekbar\\w+`|\\| none.*: ).*$")
	rows := strings.Join(answered.FindAllString(coverage, -1), "\n")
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
			if name := placeholder.ReplaceAllString(m[1], "…"); !strings.Contains(rows, fmt.Sprintf(s.cell, name)) {
				t.Errorf("%s has %q: give it a row in %s, with an alert or with the reason for none", s.files, name, alertsPage)
			}
		}
	}
}

func TestTheManualNamesOnlyAlertsThatExist(t *testing.T) {
	t.Chdir(top)
	page, rules := readFile(t, alertsPage), readFile(t, "otelyekbar/monitoring/alerts.yml")

	for _, m := range regexp.MustCompile("`(Yekbar\\w+)`").FindAllStringSubmatch(page, -1) {
		if !strings.Contains(rules, "alert: "+m[1]+"\n") {
			t.Errorf("there is no alert %s", m[1])
		}
	}
}

// The guide has one row for each alert, under the heading of its severity.
func TestEachAlertHasARunbook(t *testing.T) {
	t.Chdir(top)
	critical, warning, _ := strings.Cut(readFile(t, alertsPage), "\n## Warnings")
	sections := map[string]string{"critical": critical, "warning": warning}
	rules := regexp.MustCompile(`(?s)alert: (\w+).*?for: (\w+).*?severity: (\w+)`)

	for _, m := range rules.FindAllStringSubmatch(readFile(t, "otelyekbar/monitoring/alerts.yml"), -1) {
		name, after, severity := m[1], m[2], m[3]
		row := regexp.MustCompile("(?m)^\\| `" + name + "` \\|.*\\| " + after + ` \| \[`)
		if !row.MatchString(sections[severity]) {
			t.Errorf("%s needs a row for %s (%s, after %s), with a link", alertsPage, name, severity, after)
		}
	}
}
