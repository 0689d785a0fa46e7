package install

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/browser"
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
	running map[string]*terminal // by command
	killed  bool
	tab     *browser.Page
}

// A terminal runs one program.
type terminal struct {
	group  int
	ended  <-chan struct{}
	output *strings.Builder // may be read when the program has ended
}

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
			case strings.Contains(want, "FAIL"):
				line = "! " + line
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

// start runs a program in its own process group, as a terminal does, and waits until it listens.
func (r *reader) start(command string) {
	var output strings.Builder
	c := exec.CommandContext(r.t.Context(), "sh", "-ec", profile+"exec "+command)
	c.Dir, c.Stdout, c.Stderr = filepath.Join(r.home, "shop"), &output, &output
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	if err := c.Start(); err != nil {
		r.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = c.Wait() // see programFailed
		close(ended)
	}()
	r.t.Cleanup(func() {
		<-ended
		r.t.Logf(testrun.Note+"%s printed:\n%s", command, &output)
	})
	r.running[command] = &terminal{c.Process.Pid, ended, &output}

	listens := cmp.Or(address.FindString(command), address.FindString(r.read("main.go")))
	for timeout := time.After(10 * time.Minute); ; { // it may have to compile SQLite
		select {
		case <-ended:
			r.t.Fatalf("%s ended before it listened", command)
		case <-timeout:
			r.t.Fatalf(testrun.TimeLimit+"%s doesn't listen on %s", command, listens)
		case <-time.After(50 * time.Millisecond):
			if conn, err := net.Dial("tcp", listens); err == nil {
				conn.Close()
				return
			}
		}
	}
}

// end calls cause, waits until a program has ended, and returns its output.
func (r *reader) end(command string, cause func(*terminal)) string {
	program, ok := r.running[command]
	if !ok {
		r.t.Fatalf("the page has not started %s", command)
	}
	cause(program)
	select {
	case <-program.ended:
	case <-time.After(2 * time.Minute):
		r.t.Fatalf("%s still runs", command)
	}
	delete(r.running, command)
	return program.output.String()
}

func (r *reader) stop(command string) {
	output := r.end(command, func(program *terminal) {
		if err := syscall.Kill(-program.group, syscall.SIGINT); err != nil {
			r.t.Fatalf("Ctrl-C for %s: %v", command, err)
		}
	})
	if programFailed.MatchString(output) {
		r.t.Fatalf("%s failed after Ctrl-C", command)
	}
}

// kill sends a request that kills the shop, perhaps before it responds.
func (r *reader) kill(request, want string) {
	output := r.end(runShop, func(*terminal) { r.shell(request + " || true") })
	if !strings.Contains(output, want) {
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
