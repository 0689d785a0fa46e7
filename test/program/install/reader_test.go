package install

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/browser"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

const (
	runShop = "go run ."
	// These flags save time. The test runs go vet once, at its end.
	profile = `export GOWORK=off no_proxy="127.0.0.1,$no_proxy" GOFLAGS="$(go env GOFLAGS) -vet=off -ldflags=-w"` + "\n"
	// With this repository's versions, the driver is in the build cache.
	pinDriver = `go mod edit $(GOWORK= go list -C "$1" -deps -f '{{with .Module}}-require={{.Path}}@{{.Version}}{{end}}' modernc.org/sqlite)
		cp "$1/cmd/yekbar/go.sum" .`
)

// A reader is a user who follows the tutorial, with an editor, terminals and a browser.
type reader struct {
	*user
	terminal *manual.Terminal
	running  map[string]*manual.Program // by command
	killed   bool
	tab      *browser.Page
}

func newReader(t *testing.T) *reader {
	r := &reader{user: newUser(t), terminal: manual.NewTerminal(t), running: map[string]*manual.Program{}}
	r.terminal.Dir = filepath.Join(r.home, "shop")
	r.terminal.Must(profile)
	return r
}

// shell runs a short script. Unlike the terminal, it returns only standard output, because the
// page doesn't show the progress of curl and go.
func (r *reader) shell(script string) string { return r.run("shop", profile+script, r.origin) }

func (r *reader) read(file string) string {
	text, err := os.ReadFile(filepath.Join(r.home, "shop", file))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

func (r *reader) write(file, text string) {
	if err := os.WriteFile(filepath.Join(r.home, "shop", file), []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func (r *reader) replace(file, from, to string) {
	text := r.read(file)
	if n := strings.Count(text, from); n != 1 {
		r.t.Fatalf("%s has %q %d times, want once", file, from, n)
	}
	r.write(file, strings.Replace(text, from, to, 1))
}

var onlyReads = regexp.MustCompile(`^(    curl \S+\n)+$`)

// enter runs a block of commands, and compares their output with want. Commands that only
// read are repeated until the shop has caught up. Others run once.
func (r *reader) enter(block, want string) {
	check := func() error {
		var got string
		for line := range strings.Lines(block) {
			switch line = strings.TrimSpace(line); {
			case strings.HasPrefix(line, "go run "):
				r.start(line)
				continue
			case line == "go mod tidy":
				r.shell(pinDriver)
			}
			got += r.shell(line) + "\n"
		}
		if !matches(got, want) {
			return fmt.Errorf("the commands\n%sprinted\n%sbut the page says\n%s", block, got, want)
		}
		return nil
	}
	if onlyReads.MatchString(block) {
		await.Success(r.t, check)
	} else if err := check(); err != nil {
		r.t.Fatal(err)
	}
}

// matches compares the words of two texts. In want, three dots stand for any text.
func matches(got, want string) bool {
	words := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(words(want)), `\.\.\.`, ".*") + "$").MatchString(words(got))
}

// After Ctrl-C, go run may fail although its program didn't. Only its output tells.
var programFailed = regexp.MustCompile(`(?m)^(exit status|signal:) `)

// start runs a program in the terminal, and waits until it listens.
func (r *reader) start(command string) {
	program := r.terminal.Launch(command)
	r.running[command] = program

	const longest = 10 * time.Minute // it may have to compile SQLite
	listens := cmp.Or(address.FindString(command), address.FindString(r.read("main.go")))
	started := await.Within(longest, func() bool {
		if program.HasEnded() {
			r.t.Fatalf("%s ended before it listened", command)
		}
		conn, err := net.Dial("tcp", listens)
		if err != nil {
			return false
		}
		conn.Close()
		return true
	})
	if !started {
		r.t.Fatalf(testrun.TimeLimit+"%s doesn't listen on %s", command, listens)
	}
}

// take removes a program from the running ones, and returns it. The caller must end it.
func (r *reader) take(command string) *manual.Program {
	program, ok := r.running[command]
	if !ok {
		r.t.Fatalf("the page has not started %s", command)
	}
	delete(r.running, command)
	return program
}

func (r *reader) stop(command string) {
	program := r.take(command)
	_ = program.Signal(syscall.SIGINT) // see programFailed
	if programFailed.MatchString(program.String()) {
		r.t.Fatalf("%s failed after Ctrl-C", command)
	}
}

// kill sends a request that kills the shop, perhaps before it responds.
func (r *reader) kill(request, want string) {
	program := r.take(runShop)
	r.shell(request + " || true")

	await.True(r.t, 2*time.Minute, "the shop ends", program.HasEnded)
	if !strings.Contains(program.String(), want) {
		r.t.Fatalf("the shop ended without %q", want)
	}
	r.killed = true
}

func (r *reader) stopAll() {
	for command := range r.running {
		r.stop(command)
	}
}

// open loads a page of the console until it shows a text.
func (r *reader) open(url, text string) {
	r.tab = browser.Start(r.t).NewPage(r.t, browser.Options{})
	await.Success(r.t, func() error {
		var shown string
		r.tab.Open(url)
		r.tab.Eval("document.body.innerText", &shown)
		if !strings.Contains(shown, text) {
			return fmt.Errorf("%s doesn't show %q, but:\n%s", url, text, shown)
		}
		return nil
	})
}

func (r *reader) submit(reason, button, result string) {
	r.tab.TabTo("input[name=reason]", "")
	r.tab.Type(reason)
	r.tab.TabTo("button", button)
	r.tab.Submit()
	r.tab.WaitText(result)
}
