package servers

import (
	"testing"
	"testing/synctest"
	"time"
)

// These tests are not parallel: a process that another test is starting has a copy of each
// lock for a moment.

func wantSlot(t *testing.T, s *slots, u *slotUser, want bool) *slotUser {
	t.Helper()
	if got, err := s.try(u); got != want || err != nil {
		t.Fatalf("%s got a slot: %v, error %v; want %v", u.owner, got, err, want)
	}
	return u
}

func TestPackagesShareTwoSlots(t *testing.T) {
	folder := t.TempDir()
	one, two := &slots{folder: folder, parallel: 8}, &slots{folder: folder, parallel: 8}
	parent := wantSlot(t, one, one.ask("TestA"), true)
	wantSlot(t, two, two.ask("TestB/first"), true)
	third := wantSlot(t, two, two.ask("TestB/second"), false)
	wantSlot(t, one, one.ask("TestAB"), false)
	one.leave(wantSlot(t, one, one.ask("TestA/part"), true))
	wantSlot(t, two, third, false)
	one.leave(parent)
	wantSlot(t, two, third, true)
}

func TestASuiteUsesOneSlot(t *testing.T) {
	s := &slots{folder: t.TempDir(), parallel: 8}
	s.share("TestSuite")
	first, second := wantSlot(t, s, s.ask("TestSuite/a"), true), wantSlot(t, s, s.ask("TestSuite/b"), true)
	wantSlot(t, s, s.ask("TestA"), true)
	s.leave(first)
	last := wantSlot(t, s, s.ask("TestB"), false)
	s.leave(second)
	wantSlot(t, s, last, true)
}

func TestWaitingTestsDoNotBlockTheSubtestsOfAHolder(t *testing.T) {
	s := &slots{folder: t.TempDir(), parallel: 2}
	wantSlot(t, s, s.ask("TestA"), true)
	wantSlot(t, s, s.ask("TestB"), true)
	first := wantSlot(t, s, s.ask("TestC"), false)
	wantSlot(t, s, s.ask("TestD"), true) // A and B can't be running
	wantSlot(t, s, first, false)
}

func TestTheTimeInASlotIsCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slots{folder: t.TempDir(), parallel: 8}
		leaveAfterASecond := func(u *slotUser, want time.Duration) {
			t.Helper()
			<-time.After(time.Second)
			if got := s.leave(u); got != want {
				t.Errorf("%s has held its slot for %v, want %v", u.owner, got, want)
			}
		}

		s.share("TestSuite")
		parent := wantSlot(t, s, s.ask("TestA"), true)
		firstCheck := wantSlot(t, s, s.ask("TestSuite/a"), true)
		waiting := wantSlot(t, s, s.ask("TestB"), false)

		leaveAfterASecond(wantSlot(t, s, s.ask("TestA/part"), true), 0)
		leaveAfterASecond(parent, 2*time.Second)

		secondCheck := wantSlot(t, s, s.ask("TestSuite/b"), true)
		leaveAfterASecond(firstCheck, 0)
		leaveAfterASecond(secondCheck, 4*time.Second)

		// The wait for a slot doesn't count.
		leaveAfterASecond(wantSlot(t, s, waiting, true), time.Second)
	})
}
