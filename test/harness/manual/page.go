package manual

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var draft = flag.Bool("draft", false, "wait only briefly for the output that a page shows, and go on if it differs")

// A Page is a page of the manual that a test follows from top to bottom.
type Page struct {
	// Terminal runs the page's commands.
	*Terminal

	t     testing.TB
	name  string
	text  string
	steps []step // the commands that have not run yet
}

// Open reads a page, whose name begins at the top of the repository.
func Open(t testing.TB, name string) *Page {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(servers.Repository(t), name))
	if err != nil {
		t.Fatal(err)
	}

	p := newPage(t, name, string(text))
	p.AddToPath(servers.Build(t, "cmd/yekbar"))
	return p
}

func newPage(t testing.TB, name, text string) *Page {
	p := &Page{Terminal: NewTerminal(t), t: t, name: name, text: text, steps: stepsOf(text)}
	t.Cleanup(func() {
		if len(p.steps) > 0 && !t.Failed() && !t.Skipped() {
			t.Errorf("%s: the test has not run this command: %s", name, p.steps[0].command)
		}
	})
	return p
}

// Run runs the next command once, and returns what it has printed. The command must begin with the
// given words. It may fail only if the page shows its output.
func (p *Page) Run(begins string) string {
	p.t.Helper()
	printed, err := p.try(p.next(begins))
	p.report(err)
	return printed
}

// RunUnchecked is Run for a wrong twin, or for other data than the page's. It doesn't compare the
// output with the page, but the command must succeed.
func (p *Page) RunUnchecked(begins string) string {
	p.t.Helper()
	return p.Must(p.next(begins).command)
}

// Await is Run for a command that only reads. It repeats the command until the output is the page's.
func (p *Page) Await(begins string) (printed string) {
	p.t.Helper()
	s := p.next(begins)
	p.repeat(func() (err error) {
		printed, err = p.try(s)
		return err
	})
	return printed
}

// Start starts the next command, which runs until Ctrl-C. It returns when the program has printed the
// lines that the page shows, among others.
func (p *Page) Start(begins string) *Program {
	p.t.Helper()
	s := p.next(begins)
	program := p.Launch(s.command)
	p.awaitExcerpt(s.output, program)
	return program
}

// Shows waits until output has the lines of a block marked "text", among others. It takes the first
// such block that has the given words.
func (p *Page) Shows(words string, output fmt.Stringer) {
	p.t.Helper()
	p.awaitExcerpt(p.Block("text", words), output)
}

// Block returns the first fenced block in a language that has the given words.
func (p *Page) Block(language, words string) string {
	p.t.Helper()
	all := blocks(p.text, language)
	i := slices.IndexFunc(all, func(block string) bool { return strings.Contains(block, words) })
	if i < 0 {
		p.t.Fatalf("%s has no block marked %q with the words %q", p.name, language, words)
	}
	return all[i]
}

func (p *Page) next(begins string) step {
	p.t.Helper()
	if len(p.steps) == 0 {
		p.t.Fatalf("%s has no further command, want %q", p.name, begins)
	}

	s := p.steps[0]
	if !strings.HasPrefix(s.command, begins) {
		p.t.Fatalf("%s: the next command is %q, want %q", p.name, s.command, begins)
	}
	p.steps = p.steps[1:]
	return s
}

func (p *Page) try(s step) (string, error) {
	printed, err := p.Try(s.command)
	if !matches(p.asShown(printed), s.output) {
		return printed, fmt.Errorf("the terminal shows\n$ %s%s\nbut the page shows\n%s", s.command, p.asShown(printed), s.output)
	}

	// A command such as doctor tells its findings by its exit status too.
	showsOutput := strings.Trim(s.output, ".\n") != ""
	if err != nil && !showsOutput {
		return printed, fmt.Errorf("$ %s%s%w", s.command, printed, err)
	}
	return printed, nil
}

func (p *Page) awaitExcerpt(excerpt string, output fmt.Stringer) {
	p.t.Helper()
	p.repeat(func() error {
		if printed := p.asShown(output.String()); !hasExcerpt(printed, excerpt) {
			return fmt.Errorf("the output is\n%s\nbut the page shows\n%s", printed, excerpt)
		}
		return nil
	})
}

func (p *Page) repeat(check func() error) {
	p.t.Helper()
	limit := 2 * time.Minute
	if *draft {
		limit = 6 * time.Second
	}

	p.report(await.Poll(p.t.Context(), limit, func(ctx context.Context) error {
		err := check()
		if err != nil {
			wait.For(ctx, 200*time.Millisecond) // most checks start a process, which costs more than a query
		}
		return err
	}))
}

func (p *Page) report(err error) {
	p.t.Helper()
	if err == nil {
		return
	}
	p.t.Errorf("%s: %v", p.name, err)
	if !*draft {
		p.t.FailNow()
	}
}
