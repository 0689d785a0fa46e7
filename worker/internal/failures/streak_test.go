package failures

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

var errHandler = errors.New("the handler fails")

// Names for an argument of Streak.Add.
const (
	readableMessage   = false
	unreadableMessage = true
)

func failAll(s *Streak, class string, unreadable bool, ids ...string) {
	for _, id := range ids {
		s.Add(class, id, unreadable, errHandler)
	}
}

func TestOnlyDifferentMessagesInARowBeginASelfPause(t *testing.T) {
	s := NewStreak(3, time.Second)
	failAll(s, "", readableMessage, "a", "b")
	s.End()
	failAll(s, "", readableMessage, "c", "c", "", "d")
	if s.IsPaused() {
		t.Fatal("it pauses after two messages in a row")
	}

	failAll(s, "", readableMessage, "e")
	if !s.IsPaused() {
		t.Fatal("it doesn't pause after three messages in a row")
	}

	if !s.End() || s.IsPaused() {
		t.Error("a success doesn't end the self-pause")
	}
}

func TestAnotherClassOfFailureStartsANewCount(t *testing.T) {
	s := NewStreak(3, time.Second)
	failAll(s, "no table", readableMessage, "a", "b")
	failAll(s, "no right", readableMessage, "c", "d")
	if s.IsPaused() {
		t.Error("failures of two classes were added up")
	}
}

func TestUnreadableMessagesPauseOnlyAfterAGraceTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewStreak(3, time.Second)
		failAll(s, "", unreadableMessage, "a", "b", "c", "d")
		if s.IsPaused() {
			t.Fatal("it pauses at once")
		}

		<-time.After(unreadableGrace)
		if err := s.PauseIfOverdue(); !errors.Is(err, errHandler) || !s.IsPaused() {
			t.Errorf("after the grace time, PauseIfOverdue is %v and IsPaused is %v", err, s.IsPaused())
		}
	})
}

func TestASelfPauseIsAProblemOnlyWhileMessagesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewStreak(1, time.Second)
		failAll(s, "", readableMessage, "a")
		if s.Problem() == nil {
			t.Fatal("a new self-pause is no problem")
		}

		<-time.After(time.Hour)
		if err := s.Problem(); err != nil || !s.IsPaused() {
			t.Errorf("after a quiet hour, Problem is %v and IsPaused is %v", err, s.IsPaused())
		}
	})
}
