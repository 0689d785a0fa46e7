package brokersuite

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// scenarios are what Run runs.
var scenarios = []struct {
	name  string
	steps func(s *scenario)
	// eachStore runs the scenario on every store that Main was given, and not only on the
	// first.
	eachStore bool
	// needs returns why the scenario can't run, or "". Nil: it always can.
	needs func(f Fixture) string
}{
	{name: "killed after COMMIT, before the acknowledgement", steps: killedAfterCommit, eachStore: true},
	{name: "killed before COMMIT", steps: killedBeforeCommit, eachStore: true},
	{name: "two processes get the same message at once", steps: sameMessageTwice, eachStore: true},
	{name: "the reply to an acknowledgement is lost", steps: ackReplyLost, needs: func(f Fixture) string { return f.NoRelay }},
	{name: "the broker's server restarts while a worker runs", steps: serverRestarts, needs: func(f Fixture) string {
		if f.Start == nil {
			return "the Fixture has no Start, so there is no server to restart"
		}
		return ""
	}},
	{name: "a worker with many messages is stopped", steps: stoppedFull},
	{name: "a worker with many messages is killed while it stops", steps: killedWhileStopping},
	{name: "the database is down for longer than the lease", steps: databaseDown},
	{name: "timers wait for the backlog of a pause", steps: timersAwaitSlowHandlers},
	{name: "a release crashes at any message, 25 times", steps: func(s *scenario) { crashLoop(s, ".") }},
	{name: "ten messages among 100 crash their worker, 25 times", steps: func(s *scenario) { crashLoop(s, "5$") }},
}

// Run runs all scenarios in parallel. Most of them wait for a lease or for a server, so it
// calls t.Parallel, and the package's other tests run meanwhile.
func Run(t *testing.T, f Fixture) {
	t.Helper()
	t.Parallel()
	servers.ShareSlot(t)
	f = f.withDefaults(t)
	for _, sc := range scenarios {
		t.Run(sc.name, func(t *testing.T) {
			t.Parallel()
			if sc.needs != nil {
				if why := sc.needs(f); why != "" {
					t.Skip(why)
				}
			}
			if !sc.eachStore || len(stores) == 1 {
				runOn(t, f, stores[0], sc.steps)
				return
			}
			for _, store := range stores {
				t.Run(store.Name, func(t *testing.T) {
					if store.Second {
						servers.Long(t)
					}
					t.Parallel()
					runOn(t, f, store, sc.steps)
				})
			}
		})
	}
}

// RunKills runs the three scenarios that test a store, one after the other. Main must have been
// given a store of the same name.
func RunKills(t *testing.T, f Fixture, store Store) {
	t.Helper()
	f = f.withDefaults(t)
	for _, sc := range scenarios {
		if sc.eachStore {
			t.Run(sc.name, func(t *testing.T) { runOn(t, f, store, sc.steps) })
		}
	}
}

// RunChecks runs brokertest's suite. open gets the short lease only for the checks that wait
// for its end. These share one slot.
func RunChecks(t *testing.T, short time.Duration, open func(t *testing.T, lease time.Duration) *brokertest.Fixture) {
	t.Helper()
	servers.ShareSlot(t)
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
		if brokertest.WaitsForLease(t) {
			return open(t, servers.Lease(t, short))
		}
		return open(t, servers.LongLease)
	})
}

// LongRedeliveries makes brokertest's check with a thousand redeliveries a long test. Call
// it where you open the Fixture, if a delivery costs the server milliseconds.
func LongRedeliveries(t *testing.T) {
	t.Helper()
	if strings.HasSuffix(t.Name(), "redelivered_a_thousand_times") {
		servers.Long(t)
	}
}

func runOn(t *testing.T, f Fixture, store Store, steps func(s *scenario)) {
	t.Helper()
	s := &scenario{t: t, f: f, store: store}
	if err := s.run(steps); err != nil {
		t.Error(err)
	}
}

// RunTwins checks that the scenarios fail for workers that are wrong. That doesn't
// depend on the adapter, so the tests of one adapter call it.
func RunTwins(t *testing.T, f Fixture) {
	t.Helper()
	t.Parallel()
	servers.ShareSlot(t)
	f = f.withDefaults(t)
	for _, test := range []struct {
		twin     mode
		scenario string
		steps    func(s *scenario)
	}{
		{ackFirst, "killed after COMMIT, before the acknowledgement", killedAfterCommit},
		{ackFirst, "killed before COMMIT", killedBeforeCommit},
		{twoTransactions, "killed before COMMIT", killedBeforeCommit},
	} {
		t.Run(string(test.twin)+": "+test.scenario, func(t *testing.T) {
			t.Parallel()
			s := &scenario{t: t, f: f, store: stores[0], twin: test.twin}
			err := s.run(test.steps)
			if err == nil {
				t.Errorf("the scenario passed for a worker that %s, want it to fail", test.twin)
			} else if logged := err.Error(); strings.HasPrefix(logged, testrun.TimeLimit) { // the runner sees only text
				t.Errorf("a worker that %s would get a second try", test.twin)
			}
			t.Log(err)
		})
	}
}
