package tenants

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

const timeout = 10 * time.Second

func TestSlowTenantsLeaveHandlersFree(t *testing.T) {
	for _, c := range []struct{ tenants, handlers, want int }{{1, 16, 8}, {2, 16, 8}, {20, 16, 12}, {1, 4, 2}, {20, 2, 1}, {1, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			s := New(timeout)
			for i := range c.tenants {
				s.FailedSlowly(fmt.Sprint(i))
			}

			began := time.Now()
			for i := range 100 {
				s.Enter(fmt.Sprint(i%c.tenants), c.handlers, nil)
			}
			if s.Running() != c.want || time.Since(began) > Long {
				t.Errorf("%+v: %d run, and the others have waited for %v", c, s.Running(), time.Since(began))
			}
		})
	}
}

func TestAMessageWaitsForAPlaceThatIsSoonFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(timeout)
		s.FailedSlowly("a")
		time.AfterFunc(Long/2, s.Enter("a", 2, nil).Leave)
		if s.Enter("a", 2, nil) == nil {
			t.Error("it gives way")
		}
	})
}

func TestATenantWithOneBadMomentGetsOneMoreChance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(timeout)
		s.FailedSlowly("hangs")
		s.Enter("hangs", 2, nil)

		for _, want := range []bool{true, false} {
			s.FailedSlowly("other")
			<-time.After(3 * timeout)
			place := s.Enter("other", 2, nil)
			if got := place != nil; got != want {
				t.Errorf("it has a place: %v, want %v", got, want)
			}
			place.Leave()
		}
	})
}

func TestWhenATenantStopsBeingSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(timeout)
		s.FailedSlowly("works")
		s.FailedSlowly("silent")

		for _, step := range []struct {
			after time.Duration
			want  string
		}{{timeout, "[silent works]"}, {2 * timeout, "[silent]"}, {staysSlow, "[]"}} {
			<-time.After(step.after)
			s.Succeeded("works", time.Now())
			if got := fmt.Sprint(s.Slow()); got != step.want {
				t.Errorf("%v later, %s are slow, want %s", step.after, got, step.want)
			}
		}
	})
}

func TestALargeBacklogComesBackSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(timeout)
		s.FailedSlowly("a")

		inFirstMinute := 0
		for range 100_000 {
			switch delay := s.Delay("a"); {
			case delay > longestDelay:
				t.Fatalf("a message waits for %v", delay)
			case delay < time.Minute:
				inFirstMinute++
			}
		}
		if inFirstMinute > 5000 {
			t.Errorf("%d messages come back in the first minute", inFirstMinute)
		}
	})
}

func TestATenantForEachMessageNeedsLittleMemory(t *testing.T) {
	s := New(timeout)
	for i := range mostSlow + 10 {
		s.FailedSlowly(fmt.Sprint(i))
	}
	if n := len(s.Slow()); n != mostSlow {
		t.Errorf("%d tenants are slow", n)
	}
}
