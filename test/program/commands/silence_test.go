package commands

import (
	"bytes"
	"context"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A silenceCase is a command whose database goes silent.
type silenceCase struct {
	command string
	at      string // a part of the first statement without an answer; "": the login gets none
	status  int    // for 130, the command gets Ctrl-C
	says    string
}

func TestCommandsEndIfTheDatabaseGoesSilent(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const stopped = "has stopped answering"
	const discard = "dead discard inventory m-1 --reason x --by ada"

	// The cases only wait, so all run at once, however few tests may run in parallel.
	var cases sync.WaitGroup
	defer cases.Wait()
	for _, server := range []databaseServer{onPostgreSQL, onMariaDB} {
		for _, c := range []silenceCase{
			{"status", "", 4, "can't connect"},
			{"migrate", "", 4, "can't connect"},
			{"doctor", "", 1, "can't connect"},
			{"console --by ada", "", 4, "can't connect"},
			{"bench", "", 4, server.name},
			{"status", "held_messages", 4, stopped},
			{"status", "held_messages", 130, "interrupted"},
			{"doctor", "held_messages", 1, stopped},
			{"migrate", "CREATE TABLE", 4, stopped},
			{"migrate", "CREATE TABLE", 130, "interrupted"},
			{"bench", "CREATE TABLE", 4, server.name},
			{discard, "commit", 4, "unknown whether COMMIT succeeded"},
			{discard, "commit", 130, "interrupted"},
		} {
			o := server.install(t)
			if c.command != "migrate" {
				o.holdOneDeadMessage()
			}
			p := proxy.Start(t, o.url)
			cases.Go(func() { t.Run(server.name+" "+c.command, func(t *testing.T) { c.run(t, o.program, p) }) })
		}
	}
}

func (o *installation) holdOneDeadMessage() {
	must.Succeed(o.t, o.store.Migrate(o.t.Context()))
	must.Succeed(o.t, whole.Backend(o.store).Register(o.t.Context(), storage.Registration{Consumer: "inventory"}))
	o.hold("m-1", yekbar.StateDead, yekbar.ReasonAttempts)
}

func (c silenceCase) run(t *testing.T, program string, p *proxy.Proxy) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, program, append(strings.Fields(c.command), "--database", p.URL())...)

	var process *subprocess.Process
	if c.at == "" {
		p.Silence()
		process = subprocess.Launch(t, command)
	} else {
		at := proxy.Contains(c.at)
		if c.at == "commit" {
			at = func(m proxy.Message) bool { return strings.Contains(strings.Join(m.Commits, " "), "INSERT") }
		}
		fault := p.Arm(proxy.Fault{On: at, Do: proxy.SilentBefore})
		process = subprocess.Launch(t, command)
		must.Succeed(t, fault.Wait(ctx))
		p.Silence()
	}

	began := time.Now()
	if c.status == 130 {
		process.Signal(syscall.SIGINT)
	}
	err := process.Err()
	t.Logf("%.0f s after the silence at %q: %v: %s", time.Since(began).Seconds(), c.at, err, process.Output())
	if process.ExitCode() != c.status || !strings.Contains(process.Output(), c.says) {
		t.Errorf("want exit status %d, and %q", c.status, c.says)
	}

	// These two advise to run them again.
	if c.command == "doctor" || c.command == "migrate" {
		p.Speak()
		p.CutAll()
		again, err := exec.CommandContext(ctx, program, command.Args[1:]...).CombinedOutput()
		if !bytes.Contains(again, []byte("version")) || (err != nil && c.command == "migrate") {
			t.Errorf("with the database back: %v: %s", err, again)
		}
	}
}

func TestACommandWaitsForASlowStatement(t *testing.T) {
	servers.Long(t)
	t.Parallel()

	var cases sync.WaitGroup
	defer cases.Wait()
	for _, server := range []databaseServer{onPostgreSQL, onMariaDB} {
		o := server.install(t)
		o.holdOneDeadMessage()
		p := proxy.Start(t, o.url)
		p.Arm(proxy.Fault{On: proxy.Contains("held_messages"), Do: proxy.Delay, Delay: 50 * time.Second})

		cases.Go(func() {
			output, err := exec.CommandContext(t.Context(), o.program, "dead", "list", "inventory", "--database", p.URL()).CombinedOutput()
			if err != nil || !bytes.Contains(output, []byte("m-1")) {
				t.Errorf("%s: %v: %s", server.name, err, output)
			}
		})
	}
}
