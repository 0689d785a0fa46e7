package install

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// operate runs commands in the terminal of the person on call. All must succeed.
func (s *shop) operate(script string) string {
	s.t.Helper()
	said := s.ask("exec 2>&1\n" + script)
	s.t.Logf(testrun.Note+"%s\n%s", script, said)
	return said
}

// ask is operate for the standard output alone.
func (s *shop) ask(script string) string {
	s.t.Helper()
	const variables = `export PATH="$1:$PATH" YEKBAR_DATABASE="$2" YEKBAR_BROKER="$3" YEKBAR_BY=ada` + "\n"
	return s.run("shop", variables+script, filepath.Dir(servers.Build(s.t, "cmd/yekbar")), s.database, s.broker)
}

// A recovery has what docs/runbooks/restore.md leaves open.
type recovery struct {
	clients func() // they repeat their requests
	flags   string // for yekbar recover, such as --same-keys-since
	unknown int    // how many calls the person has to settle
	atOnce  bool   // without ageSignsOfLife
}

var (
	numbered = regexp.MustCompile(`(?m)^## \d+\. `)

	// The other commands of the steps name the broker and the orders of the page's own incident.
	recoveryCommand = regexp.MustCompile(`(?m)^\$ (yekbar (?:recover|effects list).*)`)
)

// followRestore runs the commands of each step of the page, and then does what its text says.
func (s *shop) followRestore(r recovery) {
	if !r.atOnce {
		s.ageSignsOfLife()
	}
	byHand := []struct {
		words string
		do    func()
	}{
		{"Stop all workers", s.shutDown},
		{"Raise your own sequences", func() { s.execute(cmp.Or(s.raise, "SELECT 1")) }},
		{"repeat those requests", func() { s.launch(); r.clients() }},
		{"Finish the recovery", func() {}},
		{"Resolve the unknown calls", func() { s.settle(r.unknown); s.wantHealthy() }},
	}
	steps := numbered.Split(readPage(s.t, "docs/runbooks/restore.md"), -1)[1:]
	if len(steps) != len(byHand) {
		s.t.Fatalf("the page has %d steps, want %d", len(steps), len(byHand))
	}
	for i, text := range steps {
		if !strings.Contains(text, byHand[i].words) {
			s.t.Fatalf("step %d doesn't say %q", i+1, byHand[i].words)
		}
		for _, command := range recoveryCommand.FindAllStringSubmatch(text, -1) {
			s.operate(strings.ReplaceAll(command[1], "yekbar recover", "yekbar recover "+r.flags))
		}
		byHand[i].do()
	}
}

// ageSignsOfLife saves a minute. This backup is only seconds old, so yekbar recover would
// watch whether its workers still run.
func (s *shop) ageSignsOfLife() {
	age := map[string]string{
		"pgx":    "UPDATE yekbar.{table} SET {at} = {at} - interval '2 minutes'",
		"mysql":  "UPDATE yekbar_{table} SET {at} = {at} - INTERVAL 2 MINUTE",
		"sqlite": "UPDATE yekbar_{table} SET {at} = strftime('%Y-%m-%dT%H:%M:%fZ', {at}, '-2 minutes')",
	}[s.driver]
	for table, column := range map[string]string{"consumers": "watermark_called_at", "positions": "saved_at"} {
		s.execute(strings.NewReplacer("{table}", table, "{at}", column).Replace(age))
	}
}

// settle looks for each unknown call at the provider, and uses the command of docs/runbooks/unknown-calls.md.
func (s *shop) settle(unknown int) {
	var list struct {
		Effects []struct {
			ID string `json:"message_id"`
		}
	}
	await.Success(s.t, func() error {
		s.ok(json.Unmarshal([]byte(s.ask("yekbar effects list --state unknown --json")), &list))
		if len(list.Effects) != unknown {
			return fmt.Errorf("%d calls are unknown, want %d", len(list.Effects), unknown)
		}
		return nil
	})
	shown := regexp.MustCompile(`yekbar effects resolve .* --done .*\n`).FindString(readPage(s.t, "docs/runbooks/unknown-calls.md"))
	if shown == "" {
		s.t.Fatal("docs/runbooks/unknown-calls.md resolves no effect with --done")
	}
	resolve := strings.Replace(shown, " --answer charge.json", "", 1) // that answer is of another provider
	for _, e := range list.Effects {
		call, result := s.effect+" '"+e.ID+"'", "--again"
		var c charge
		s.ok(json.Unmarshal([]byte(s.ask("yekbar effects show --raw - "+call)), &c))
		if s.provider.has(c) {
			result = "--done"
		}
		s.operate(strings.NewReplacer("charge-card order-1017", call, "--done", result).Replace(resolve))
	}
}

// wantHealthy accepts one problem: the test servers don't wait for the disk.
func (s *shop) wantHealthy() {
	var report struct {
		Findings []struct{ Check, Level, Text string }
	}
	s.ok(json.Unmarshal([]byte(s.ask("yekbar doctor --json || true")), &report))
	if len(report.Findings) == 0 {
		s.t.Error("doctor has checked nothing")
	}
	for _, f := range report.Findings {
		if f.Level == "problem" && f.Check != "durability" {
			s.t.Errorf("after the recovery, doctor says: %s: %s", f.Check, f.Text)
		}
	}
	s.operate("yekbar dead causes")
}
