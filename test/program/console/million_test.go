package console_test

import (
	"bytes"
	"flag"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

var (
	errorPadding = flag.Int("padding", 0, "how many bytes BenchmarkMillion adds to each error")
	otherProgram = flag.String("program", "", "the yekbar that BenchmarkMillion runs; default: that of this tree")
)

// memoryCap is the most memory that a command may take, in MiB.
const memoryCap = 256

// Each step is the arguments of a command. After "console" come pages instead; see visit. The steps
// run in this order, and some need the changes of earlier ones.
var deadSteps = []string{
	"version",
	"migrate",
	"status",
	"status --exact --json",
	"doctor",
	"find dead-5000 --search-all",
	"claims show inventory dead-5000",
	"versions list inventory",
	"dead causes --json",
	"dead list --limit 10000 --json",
	"dead list --error nothing",
	"dead show inventory dead-5000 --raw -",
	"dead show inventory dead-5000",
	"parked list",
	"parked show inventory parked-7",
	"parked now inventory --all --reason test",
	"pause inventory --reason test",
	"resume inventory --reason test",
	"prune inventory --retention 30d --reason test",
	"recover --dry-run --reason test",
	"erase dead-8 --force --reason test",
	"erase --key key-9 --force --reason test",
	"dead discard inventory dead-10 --reason test",
	"claims forget inventory dead-10 --reason test",
	"expire --dead 365d --reason test",
	"console ./ consumer?name=inventory message?id=dead-5000 message?id=nothing&search=all checks?wait=yes",
	"console failures+replay failures+discard failures?state=discarded+restore",
	"dead replay inventory --all --limit 3 --reason test",
	"dead discard inventory --all --limit 3 --reason test",
	"dead discard inventory --all --limit 30000 --json --reason test",
	"console failures?state=discarded",
	"dead restore inventory --all --json --reason test",
	"expire --copies 1s --reason test",
	"expire --dead 1s --dry-run --reason test",
	"dead discard inventory --all --dry-run --json --reason test",
	"dead replay inventory --all --dry-run --reason test",
	"dead replay inventory --all --batch all --json --reason test",
	"dead progress",
	"audit --limit 10000 --json",
	"console audit replay?batch=all",
	"audit inventory --id nothing",
	"dead stop all --dry-run --json --reason test",

	// These take the longest. -skip ///--yes leaves them out.
	"dead stop all --yes --json --reason test",
	"dead discard inventory --all --yes --json --reason test",
	"dead restore inventory --all --held-as attempts --limit 3 --yes --reason test",
	"dead restore inventory --all --yes --json --reason test",
}

var effectSteps = []string{
	"status",
	"effects list --json",
	"effects show charge dead-5000",
	"console ./ effects",
	"effects resolve charge --all --again --limit 3 --reason test",
	"effects resolve charge --all --again --dry-run --json --reason test",
	"effects restored charge --reason test",
}

var outboxSteps = []string{
	"status",
	"outbox stats",
	"outbox list --limit 10000 --json",
	"outbox show 7",
	"console ./ outbox",
	"outbox retry --all --dry-run --json --reason test",
	"outbox discard --all --topic few --reason test",
	"outbox restore --all --reason test",
}

// BenchmarkMillion runs the program's commands and its console with a million dead letters, and
// fails if one takes more than memoryCap. The steps change the tables, so each can run only once:
//
//	go test ./test/program/console -run '^$' -bench Million/PostgreSQL/dead -benchtime 1x -timeout 0 [-args -backlog 100000]
func BenchmarkMillion(b *testing.B) {
	if runtime.GOOS != "linux" {
		b.Skip("other systems report the peak of memory in other units")
	}
	path := *otherProgram
	if path == "" {
		path = servers.Build(b, "cmd/yekbar")
	}

	onLargeServers(b, func(b *testing.B, d drivers.Driver) {
		if d.Name != "pgx" && d.Name != "mysql" {
			b.Skip("the tables are filled with the SQL of PostgreSQL or MariaDB")
		}
		for _, c := range []struct {
			name  string
			fill  func(backlog, int)
			steps []string
		}{
			{"dead", backlog.fillDead, deadSteps},
			{"effects", backlog.fillEffects, effectSteps},
			{"outbox", backlog.fillOutbox, outboxSteps},
		} {
			b.Run(c.name, func(b *testing.B) {
				database := d.URL(b)
				store, _ := d.On(func(testing.TB) string { return database }).Store(b, sqlstore.Config{})
				tables := newBacklog(b, store)
				c.fill(tables, *backlogRows)
				tables.analyze()

				for _, line := range c.steps {
					b.Run(line, func(b *testing.B) {
						// A server would have new statistics soon after a large change.
						if strings.HasPrefix(line, "expire") && tables.dialect == schema.PostgreSQL {
							tables.exec("ANALYZE")
							b.ResetTimer()
						}
						measureStep(b, path, database, line)
					})
				}
			})
		}
	})
}

// measureStep runs a step, and reports its peak of resident memory. Linux begins that figure at the
// size of the parent process, which the step "version" shows.
func measureStep(b *testing.B, path, database, line string) {
	if b.N > 1 {
		b.Fatal("use -benchtime 1x")
	}

	args := strings.Fields(line)
	c := exec.Command(path, args...)
	c.Env = append(os.Environ(), "TMPDIR="+b.TempDir(), "YEKBAR_BY=on-call", "YEKBAR_DATABASE="+database)
	if args[0] == "console" {
		c.Args = []string{path, "console", "--read-timeout", "1m"} // the machine may be busy
		visit(b, c, args[1:])
	} else {
		var notes bytes.Buffer
		c.Stderr = &notes
		err := c.Run()
		foundProblems := args[0] == "doctor" && c.ProcessState.ExitCode() == 1 && notes.Len() == 0
		if err != nil && !foundProblems {
			b.Fatalf("%v: %.1000s", err, &notes)
		}
	}

	peak := float64(c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) / 1024
	b.ReportMetric(peak, "MiB")
	if peak > memoryCap {
		b.Errorf("it took %.0f MiB, want at most %d", peak, memoryCap)
	}
}

// visit starts a console, opens some pages, and stops it. "+action" after an address submits the
// page's form for that action.
func visit(b *testing.B, console *exec.Cmd, pages []string) {
	process := subprocess.Launch(b, console)
	link, err := process.Wait(time.Minute, "the link", regexp.MustCompile(linkPattern).MatchString)
	must.Succeed(b, err)
	base, err := url.Parse(link)
	must.Succeed(b, err)
	jar, err := cookiejar.New(nil)
	must.Succeed(b, err)
	client := &http.Client{Jar: jar}

	ask := func(method string, f webform.Form) string {
		target, err := base.Parse(f.Target)
		must.Succeed(b, err)
		request, err := http.NewRequestWithContext(b.Context(), method, target.String(), strings.NewReader(f.Fields.Encode()))
		must.Succeed(b, err)
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")

		response, err := client.Do(request)
		must.Succeed(b, err)
		defer response.Body.Close()
		html, err := io.ReadAll(response.Body)
		must.Succeed(b, err)
		if text := webform.Text(string(html)); response.StatusCode != http.StatusOK || unreadable.MatchString(text) {
			b.Errorf("%s %s: status %d: %.600s", method, f.Target, response.StatusCode, text)
		}
		return string(html)
	}

	// The console has a secret path, to which the first page leads.
	signedIn := ask(http.MethodGet, webform.Form{Target: link})
	base.Path = regexp.MustCompile(`/[a-z2-7]{26}/`).FindString(signedIn)
	base.RawQuery = ""

	for _, page := range pages {
		address, action, acts := strings.Cut(page, "+")
		html := ask(http.MethodGet, webform.Form{Target: address})
		if !acts {
			continue
		}

		// A discard asks for a confirmation, with a second form.
		forms := 1
		if action == "discard" {
			forms = 2
		}
		for range forms {
			form, isOffered := webform.Offering(html, action, "reason", "test")
			if !isOffered {
				b.Fatalf("%s doesn't offer %s: %.600s", address, action, webform.Text(html))
			}
			html = ask(http.MethodPost, form)
		}
	}
	must.Succeed(b, process.Stop(syscall.SIGINT))
}
