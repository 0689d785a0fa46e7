package demo

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/failpoint"
)

func TestFaultsHappenWhenTheyAreDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var results atomic.Int64
		var seen []fault
		do := func(kind fault) func(context.Context, time.Duration) error {
			return func(_ context.Context, long time.Duration) error {
				if long < shortestFault || long > longestFault {
					t.Errorf("%s for %v", kind, long)
				}
				seen = append(seen, kind)
				return nil
			}
		}
		tr := newFaults(100, 1, func() int { return int(results.Load()) }, map[fault]func(context.Context, time.Duration) error{
			brokerKill: do(brokerKill), stockLock: do(stockLock),
		})
		if len(tr.due) != 2*faultRepeats || tr.due[len(tr.due)-1] >= 100 {
			t.Fatalf("due at %v", tr.due)
		}
		ended := make(chan error, 1)
		go func() { ended <- tr.run(t.Context()) }()
		synctest.Wait()
		if n := len(seen); n > 1 {
			t.Errorf("%d before there was a result", n)
		}
		results.Store(int64(tr.due[2]))
		<-time.After(time.Minute)
		if n := len(seen); n < 3 || n == len(tr.due) {
			t.Errorf("%d after %d results, due at %v", n, results.Load(), tr.due)
		}
		tr.hurry()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if !tr.finished() || tr.count(brokerKill) != faultRepeats || tr.count(stockLock) != faultRepeats {
			t.Errorf("in the end %v", seen)
		}
	})
}

func TestRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		fails := func() error {
			tries++
			return errors.New("away")
		}
		if err := retry(t.Context(), 0, fails); err == nil || tries != 1 {
			t.Errorf("%d tries without patience, %v", tries, err)
		}
		began := time.Now()
		if err := retry(t.Context(), time.Second, fails); err == nil || time.Since(began) != time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		tries = 0
		if err := retry(t.Context(), time.Minute, func() error {
			tries++
			if tries < 3 {
				return errors.New("away")
			}
			return nil
		}); err != nil || tries != 3 {
			t.Errorf("%v after %d tries", err, tries)
		}
	})
}

func TestBadMessages(t *testing.T) {
	all := badMessages(rand.New(rand.NewPCG(1, 2)), "RUN", 1000)
	if !slices.IsSortedFunc(all, func(a, b badMessage) int { return int(a.due - b.due) }) || all[len(all)-1].due >= 1000 {
		t.Error("not in order, or too late")
	}
	counts := map[string]int{}
	for i, m := range all {
		counts[m.reason]++
		if (m.reason == yekbar.ReasonCrash) != (i < badTimes(yekbar.ReasonCrash)) {
			t.Errorf("message %d is for the reason %s", i, m.reason)
		}
	}
	for _, k := range badKinds {
		if k.reason != yekbar.ReasonConflict && counts[k.reason] != k.times {
			t.Errorf("%s: %d messages, want %d", k.reason, counts[k.reason], k.times)
		}
	}
}

// A worker that a deadly order kills doesn't count as one of the planned kills.
func TestCrashesAreNotKills(t *testing.T) {
	c := &crew{killer: newKiller(0, 0, 1)}
	dying := notice{child: &child{}, event: event{Kind: eventDying, Point: inHandler}}
	if err := c.take(dying); err != nil {
		t.Fatal(err)
	}
	if c.crashed != 1 || c.killer.count() != 0 || !dying.child.killed {
		t.Errorf("crashed %d, kills %d", c.crashed, c.killer.count())
	}
	// If the parent had killed it already, it counts as a kill.
	c.killer.done[anywhere]++
	if err := c.take(dying); err != nil {
		t.Fatal(err)
	}
	if c.crashed != 1 || c.killer.count() != 1 {
		t.Errorf("crashed %d, kills %d", c.crashed, c.killer.count())
	}
}

// rightChaos returns the report of a run without a mistake.
func rightChaos() *Report {
	c := &ChaosReport{
		BadExpected: map[string]int64{}, BadFound: map[string]int64{}, Crashed: 8, Asked: 12,
		Faults: map[fault]int{brokerKill: 3, brokerCut: 3, databaseCut: 3, stockLock: 3},
	}
	for _, k := range badKinds {
		c.BadExpected[k.reason], c.BadFound[k.reason] = int64(k.times), int64(k.times)
	}
	return &Report{
		Database: "PostgreSQL postgres://ada@db.example/shop", Broker: "NATS JetStream (own process)", Tables: "schema " + shopNamespace.schema,
		Workers: 4, Orders: 200_000, Messages: 242_114, Twice: 42_100, Deliveries: 290_000, Applied: 200_000, Duplicates: 60_000,
		Dead: 14, Conflicts: 3, KillsAsked: 1200, Kills: map[failpoint.Point]int{anywhere: 400, failpoint.BeforeCommit: 400, failpoint.AfterCommit: 400},
		Articles: 300, Expected: 64_978_000, Found: 64_978_000, Exact: true, Chaos: c,
	}
}

func TestChaosTableAddsUp(t *testing.T) {
	r := rightChaos()
	var b strings.Builder
	if err := r.WriteTable(&b); err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(b.String(), "\n") {
		if n := len([]rune(line)); n > 79 && !strings.Contains(line, "workers, seed") {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	if sum := r.Applied + r.Duplicates + r.unanswered() + r.Dead; sum != r.Deliveries {
		t.Errorf("%d and not %d deliveries", sum, r.Deliveries)
	}
	for _, want := range []string{"29,986", "of 2: kills the worker that handles it", "3 from the broker, 3 from the database"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
}

// Each mistake is in the verdict.
func TestChaosVerdict(t *testing.T) {
	for want, spoil := range map[string]func(c *ChaosReport){
		"": func(*ChaosReport) {},
		`1 instead of 2 messages are dead as "crash"`: func(c *ChaosReport) { c.BadFound[yekbar.ReasonCrash]-- },
		`5 instead of 3 messages are dead as "identity"`: func(c *ChaosReport) {
			c.BadFound[yekbar.ReasonIdentity] += 2
			c.BadUnclear = map[string]int64{yekbar.ReasonIdentity: 1}
		},
		`4 instead of 3 messages are dead as "conflict"`: func(c *ChaosReport) { c.BadFound[yekbar.ReasonConflict]++ },
		`1 instead of 0 messages are dead as "attempts"`: func(c *ChaosReport) { c.BadFound[yekbar.ReasonAttempts]++ },
		"2 messages are still parked":                    func(c *ChaosReport) { c.Parked = 2 },
	} {
		r := rightChaos()
		spoil(r.Chaos)
		if right := r.Chaos.right(); right != (want == "") {
			t.Errorf("%q: right is %v", want, right)
		}
		r.Exact = r.Chaos.right()
		if got := r.Verdict(); !strings.Contains(got, want) || (want == "") != strings.HasPrefix(got, "EXACT") {
			t.Errorf("%q: %s", want, got)
		}
	}
}
