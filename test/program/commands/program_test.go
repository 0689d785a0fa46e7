package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A demoProgram is the path of the built program.
type demoProgram string

// buildProgram builds the program once. It has the race detector if this test
// has it.
func buildProgram(t *testing.T) demoProgram {
	t.Helper()
	return build(t, testrun.Race())
}

func build(t *testing.T, race bool) demoProgram {
	t.Helper()
	if race {
		// The Makefile says why the detector leaves SQLite out.
		return demoProgram(servers.Build(t, "cmd/yekbar", "-race", "-gcflags=modernc.org/libc=-race=false", "-gcflags=modernc.org/sqlite/lib=-race=false"))
	}
	return demoProgram(servers.Build(t, "cmd/yekbar"))
}

// A demoResult is the object that the demo prints with --json.
type demoResult struct {
	Orders        int64         `json:"orders"`
	Deliveries    int64         `json:"deliveries"`
	Applied       int64         `json:"applied"`
	Duplicates    int64         `json:"duplicates"`
	Conflicts     int64         `json:"conflicts"`
	Dead          int64         `json:"dead"`
	Kills         int           `json:"kills"`
	UnitsExpected int64         `json:"units_expected"`
	UnitsFound    int64         `json:"units_found"`
	Exact         bool          `json:"exact"`
	Chaos         *chaosResult  `json:"chaos"`
	Second        *secondResult `json:"second"`
	Effects       effectsResult `json:"effects"`
}

// A secondResult is the part that only --two-services has.
type secondResult struct {
	Left          int64 `json:"left_in_outbox"`
	Applied       int64 `json:"applied"`
	RelayKills    int   `json:"relay_kills"`
	Kills         int   `json:"kills"`
	UnitsFound    int64 `json:"units_found"`
	LinesExpected int64 `json:"lines_expected"`
	LinesFound    int64 `json:"lines_found"`
	Exact         bool  `json:"exact"`
}

// A chaosResult is the part that only --chaos has.
type chaosResult struct {
	BadExpected  map[string]int64 `json:"bad_expected"`
	BadFound     map[string]int64 `json:"bad_found"`
	Unanswered   int64            `json:"without_answer"`
	Messages     int64            `json:"messages"`
	Copies       int64            `json:"copies"`
	Parked       int64            `json:"parked"`
	Poisoned     int              `json:"poisoned_workers"`
	BrokerKills  int              `json:"broker_kills"`
	BrokerCuts   int              `json:"broker_cuts"`
	DatabaseCuts int              `json:"database_cuts"`
	LockStorms   int              `json:"lock_storms"`
}

// demo runs the demo, and returns its result and exit status. If progress is
// not nil, it is called for each line of progress with its number; the first
// one is 1.
func (program demoProgram) demo(t *testing.T, limit time.Duration, progress func(n int), args ...string) (demoResult, int) {
	t.Helper()
	servers.Slot(t) // the demo has short leases
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var stdout bytes.Buffer
	c := exec.CommandContext(ctx, string(program), append([]string{"demo", "--json"}, args...)...)
	c.Env = append(os.Environ(), "GORACE="+os.Getenv("GORACE")+" atexit_sleep_ms=0")
	c.Stdout = &stdout
	p := subprocess.Launch(t, c)

	for n := 1; progress != nil; n++ {
		if _, err := p.WaitPrefix(limit, "orders "); err != nil {
			break // the demo has ended, and its result is checked below
		}
		progress(n)
	}

	err := p.Err()
	t.Log(stdout.String())
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	var r demoResult
	if err := json.Unmarshal(stdout.Bytes(), &r); err != nil {
		t.Fatalf("the demo printed %q: %v", stdout.String(), err)
	}
	return r, p.ExitCode()
}

// A killer kills a server and starts it again, at some lines of progress.
type killer struct {
	t     *testing.T
	down  func() error // kills the server and starts it again; nil: does nothing
	at    []int        // the lines of progress at which the server is killed
	kills int
}

func (k *killer) progress(n int) {
	if k.down != nil && k.kills < len(k.at) && n == k.at[k.kills] {
		k.kills++
		if err := k.down(); err != nil {
			k.t.Error(err)
		}
	}
}

// done checks that all kills have happened.
func (k *killer) done() {
	k.t.Helper()
	if k.down != nil && k.kills != len(k.at) {
		k.t.Errorf("the server was killed %d times, want %d", k.kills, len(k.at))
	}
}
