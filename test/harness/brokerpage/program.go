// Package brokerpage has the steps that the manual's pages on brokers share. The tests of each broker
// run the page's whole program with a [Reader], and its shorter pieces of code with a [Service].
package brokerpage

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A Reader follows a broker's page.
type Reader struct {
	*manual.Page

	// Warnings has words of each warning or error that the program may log at its start.
	Warnings []string

	t       testing.TB
	example string
}

// Open opens a broker's page, and gives it an empty database. The page must show the lines with
// which the program in the folder example opens its source.
func Open(t testing.TB, name, example string) *Reader {
	t.Helper()
	r := &Reader{Page: manual.Open(t, name), t: t, example: example}
	program, err := os.ReadFile(filepath.Join(servers.Repository(t), example, "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	shown := strings.ReplaceAll(r.Block("go", "source := "), "\t", "")
	if !strings.Contains(strings.ReplaceAll(string(program), "\t", ""), shown) {
		t.Fatalf("%s opens its source differently from %s/main.go", name, example)
	}

	r.AddToPath(servers.Psql(t))
	r.Setenv("PSQLRC", os.DevNull)
	r.Setenv(servers.KindPostgreSQL.Variable(), servers.PostgreSQL(t))
	return r
}

// Rename replaces names in the page's commands with unique ones, because tests share the broker.
func (r *Reader) Rename(names ...string) {
	for _, name := range names {
		r.Replace(name, servers.UniqueName(name))
	}
}

// Prepare follows the page with the steps that all brokers share, in this reader's terminal. They
// set DATABASE_URL, and create the table stock.
func (r *Reader) Prepare(name string) {
	r.t.Helper()
	shared := manual.Open(r.t, name)
	shared.Terminal = r.Terminal

	shared.Run("export DATABASE_URL")
	shared.Run("psql")
	shared.Run("psql")
}

// firstCommand matches the first command of a transcript, with its further lines.
var firstCommand = regexp.MustCompile(`^\$ ((?:.*\\\n)*.*)`)

// SendTwice starts the program, and sends the order twice, with the command that begins with the
// given words. The stock must fall once.
func (r *Reader) SendTwice(begins string) {
	r.t.Helper()
	start := "go run ./" + r.example
	r.Replace(start, "'"+servers.Build(r.t, r.example)+"'")
	program := r.Start(start + "\n")

	send := firstCommand.FindStringSubmatch(r.Block("console", "order-1"))[1]
	r.Run(begins)
	r.awaitStock("98")
	r.Must(send)
	r.Run("psql")

	// A duplicate leaves no trace to wait for. It has begun when a later order is applied.
	r.Must(strings.ReplaceAll(send, "order-1", "order-2"))
	r.awaitStock("96")
	program.Stop()
	r.checkLog(program.String())
}

func (r *Reader) awaitStock(units string) {
	r.t.Helper()
	await.True(r.t, 2*time.Minute, "the stock is "+units, func() bool {
		return r.Must(`psql "$DATABASE_URL" -Atc "SELECT units FROM stock"`) == units+"\n"
	})
}

func (r *Reader) checkLog(log string) {
	r.t.Helper()
	if want := "applied=2 duplicates=1 failures=0"; !strings.Contains(log, want) {
		r.t.Errorf("the program's log lacks %q", want)
	}

	// Later warnings can come from a busy machine.
	start, _, _ := strings.Cut(log, "consuming consumer=")
	for line := range strings.Lines(start) {
		expected := slices.ContainsFunc(r.Warnings, func(words string) bool { return strings.Contains(line, words) })
		if !expected && !strings.Contains(line, " INFO ") {
			r.t.Errorf("the page doesn't prepare the reader for this line: %s", line)
		}
	}
}
