package breaker

import (
	"testing"
	"testing/synctest"
	"time"
)

// Names for the arguments of Enter and Leave.
const (
	mayLeave = true
	mustStay = false
	noProbe  = false
)

func trippedBy(f Finding) *Breaker {
	b := New()
	b.Leave(Result{Finding: f}, noProbe)
	return b
}

func TestWhichFindingResetsTheBreaker(t *testing.T) {
	for _, c := range []struct {
		name        string
		first, then Finding
		wantTripped bool
	}{
		{"an outage outlasts an attempt that shows nothing", Unavailable, Unknown, true},
		{"any answer ends an outage", Unavailable, Answered, false},
		{"a self-pause outlasts an answer", SelfPaused, Answered, true},
		{"an applied message ends a self-pause", SelfPaused, Applied, false},
	} {
		b := trippedBy(c.first)
		b.Leave(Result{Finding: c.then}, noProbe)
		if b.IsTripped() != c.wantTripped {
			t.Errorf("%s: IsTripped is %v", c.name, b.IsTripped())
		}
	}
}

func TestOneProbePassesAndTheOthersWaitForTheReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := trippedBy(Unavailable)
		passed := make(chan bool, 3)
		for range 3 {
			go func() {
				probing, _ := b.Enter(t.Context().Done(), nil, mustStay)
				passed <- probing
			}()
		}

		synctest.Wait()
		if len(passed) != 0 {
			t.Fatal("an attempt has passed without a pause")
		}

		<-time.After(time.Hour)
		if len(passed) != 1 {
			t.Fatalf("%d attempts have passed, want one probe", len(passed))
		}

		b.Leave(Result{Finding: Answered}, <-passed)
		synctest.Wait()
		if len(passed) != 2 {
			t.Errorf("%d attempts have passed after the reset, want the other two", len(passed))
		}
	})
}

func TestAttemptsThatWereRunningDoNotDelayTheProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := trippedBy(Unavailable)
		for range 15 {
			b.Leave(Result{Finding: Unavailable}, noProbe)
		}

		b.Enter(nil, nil, mustStay)
		if waited := b.TrippedFor(); waited > ProbeBackoff.Min {
			t.Errorf("the first probe has waited for %v", waited)
		}
	})
}

func TestOnlyDeliveriesThatMayLeaveAreTurnedAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := trippedBy(Unavailable)
		end := b.TurnAway()
		defer end()

		probing, ok := b.Enter(nil, nil, mayLeave)
		b.Leave(Result{}, probing)
		if ok {
			t.Error("a delivery that may leave has passed")
		}

		if _, ok := b.Enter(nil, nil, mustStay); !ok {
			t.Error("a message that must stay was turned away")
		}
	})
}
