package main

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestMain(m *testing.M) {
	subprocess.Role(replicaRole, runReplica)
	subprocess.Role(overloadedRole, runOverloaded)
	os.Exit(servers.Main(m))
}

// tinyRun returns the output of a run at a twentieth of the size.
func tinyRun(t *testing.T, args ...string) string {
	t.Helper()
	servers.Long(t)
	servers.SkipWithout(t, servers.KindPostgreSQL)
	servers.Slot(t)

	var out strings.Builder
	o, err := parse(append(args, "--scale", "0.05"), &out)
	if err == nil {
		err = measure(t.Context(), o, &out)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	return out.String()
}

func TestOneRowIsMeasured(t *testing.T) {
	out := tinyRun(t, "--cases", "prune", "--only", "pgxstore, small", "--top", "100")
	if !regexp.MustCompile(`(?s)small \| 1500( \| [1-9]\d*){6} \|.*DELETE FROM processed_messages`).MatchString(out) {
		t.Errorf("want six figures and the statements of a pass, got:\n%s", out)
	}
	if _, rest, _ := strings.Cut(out, "rest, by calls"); rest == "" || strings.Contains(rest, "MAX(w.message_id)") {
		t.Errorf("want no pass after the restart, got:\n%s", rest)
	}
}

func TestOverloadIsMeasured(t *testing.T) {
	out := tinyRun(t, "--cases", "overload", "--only", "HTTP keys, 15 ms")
	if !regexp.MustCompile(`15 ms \| [1-9]\d* \|.* s \| 0 \| 0 \|`).MatchString(out) {
		t.Errorf("want a best rate, and nothing lost or doubled, got:\n%s", out)
	}
}

func TestEveryCaseRuns(t *testing.T) {
	servers.Long(t)
	servers.SkipWithout(t, servers.KindMariaDB)
	if out := tinyRun(t); strings.Count(out, "## ") != len(cases) {
		t.Errorf("want %d tables, got:\n%s", len(cases), out)
	}
}

func TestWrongFlagsAreRefused(t *testing.T) {
	for _, args := range []string{"--cases none", "--only (", "--parallel 0", "--scale 0", "idle"} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s is accepted", args)
		}
	}
}

func TestAWaitCountsBeforeItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s stopwatch
		s.start("quick")
		s.stop("quick")
		s.start("stuck")
		<-time.After(time.Minute)
		if got := s.read().String(); got != "over 60.00 s" {
			t.Errorf("p99 is %s, want over 60.00 s", got)
		}
	})
}
