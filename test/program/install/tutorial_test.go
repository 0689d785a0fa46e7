package install

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// The page is the only copy of the tutorial's code.
func TestTutorial(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil && !servers.Required() {
		t.Skip("NOT TESTED: curl is missing")
	}
	servers.Slot(t) // for the browser
	r := newReader(t)
	// This repository is a clone too, and its packages are compiled already.
	page := strings.ReplaceAll(withFreePorts(t, readPage(t, "docs/start/tutorial.md")), "../yekbar", "'"+r.origin+"'")
	for _, step := range r.parse(page) {
		step.follow()
	}
	if unformatted := r.shell(`go vet; "$(go env GOROOT)/bin/gofmt" -d .`); unformatted != "" {
		t.Errorf("the code is not formatted:\n%s", unformatted)
	}
	if len(r.running) > 0 || r.tab == nil || !r.killed {
		t.Error("the page must kill the shop, open the console, and stop its programs")
	}
}

var address = regexp.MustCompile(`127\.0\.0\.1:\d+`)

func withFreePorts(t *testing.T, page string) string {
	free := map[string]string{}
	return address.ReplaceAllStringFunc(page, func(old string) string {
		if free[old] == "" {
			port, err := servers.FreePort()
			if err != nil {
				t.Fatal(err)
			}
			free[old] = fmt.Sprintf("127.0.0.1:%d", port)
		}
		return free[old]
	})
}

// Only an instruction may have a block, a file's name, a button or a URL.
var notProse = regexp.MustCompile("(?m)^(    |\t)|```|~~~|\\.go`|\\*\\*|<http")

type step struct {
	follow func()
	edits  bool // it only changes a file
}

// parse returns a step for each instruction of the page.
func (r *reader) parse(page string) (steps []step) {
	const code, fenced = "`([^`\n]+)`", "\n((?s:.*?))```\n"
	type instruction struct {
		pattern string
		follow  func(m []string)
	}
	edits := []instruction{
		{"(?:Create|Overwrite) " + code + ":\n\n```go" + fenced, func(m []string) { r.write(m[1], m[2]) }},
		{"In " + code + ", replace " + code + " with " + code, func(m []string) { r.replace(m[1], m[2], m[3]) }},
		{"In " + code + ", add " + code + " below " + code, func(m []string) { r.replace(m[1], m[3], m[3]+"\n\t"+m[2]) }},
	}
	actions := []instruction{
		{"\n    (.*)\n\nThe shop dies with " + code, func(m []string) { r.kill(m[1], m[2]) }},
		{"\n((?:    .*\n)+)(?:\n```text" + fenced + ")?", func(m []string) { r.enter(m[1], m[2]) }},
		{"Restart the shop", func([]string) { r.stop(runShop); r.start(runShop) }},
		{"Stop both programs with Ctrl-C", func([]string) { r.stopAll() }},
		{"Open <(.+?)>, which shows " + code, func(m []string) { r.open(m[1], m[2]) }},
		{"Type " + code + ` as the reason, and press \*\*(.+?)\*\*\. The page soon shows ` + code, func(m []string) { r.submit(m[1], m[2], m[3]) }},
	}
	for {
		prose, rest, next := page, "", step{}
		for i, in := range slices.Concat(edits, actions) {
			pattern := regexp.MustCompile(in.pattern)
			if at := pattern.FindStringIndex(page); at != nil && at[0] < len(prose) {
				m := pattern.FindStringSubmatch(page)
				prose, rest, next = page[:at[0]], page[at[1]:], step{func() { in.follow(m) }, i < len(edits)}
			}
		}
		if notProse.MatchString(prose) {
			r.t.Fatalf("this part of the page matches none of the test's instructions:\n%s", prose)
		}
		if next.follow == nil {
			return steps
		}
		page, steps = rest, append(steps, next)
	}
}
