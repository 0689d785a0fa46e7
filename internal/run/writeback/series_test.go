package writeback

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/mark"
)

var (
	errTransient = errors.New("transient")
	errOutside   = errors.New("outside")
	errRefused   = errors.New("the handler refuses its message")
	errLost      = errors.New("could not serialize access")
)

func newTestProtector() *Protector {
	return NewProtector(Config{Patience: time.Minute, Transient: errTransient, Outside: errOutside})
}

// An outcome describes the last transaction of a series.
type outcome struct {
	runs  int
	level Level
	locks int
	alone bool
	err   error
}

// play runs the steps of useOf until their series ends. It knows these further steps:
//
//	pool …, early …  the step is sent to a pool, during or before the transaction
//	next             the next message of a batch begins
//	refuse           the handler returns an error
//	rival            another transaction has changed the row, which is a conflict at a raised level
//	duplicate        a unique key is violated
func play(t *testing.T, s *Series, p Protection, steps string) (got outcome) {
	s.Batch = strings.Contains(steps, "next")
	for again := true; again && !got.alone; {
		var w Watch
		got = outcome{runs: got.runs + 1, level: s.Level}
		again, got.err = s.Run(t.Context(), &w, func(context.Context) error {
			return w.EndMessage(playOnce(&w, p, steps, &got))
		})
		got.alone = w.Verdict().Need.Alone
		if !again && got.err == nil {
			s.Protector.Committed("", &w)
		}
	}
	return got
}

func playOnce(w *Watch, p Protection, steps string, got *outcome) (err error) {
	if early, isEarly := strings.CutPrefix(steps, "early "); isEarly {
		early, steps, _ = strings.Cut(early, ", ")
		err = w.ReadOverPool([]Use{useOf(early)})
	}
	w.Connect(p)

	for step := range strings.SplitSeq(steps, ", ") {
		switch verb, rest, _ := strings.Cut(step, " "); {
		case err != nil:
			return err
		case verb == "pool":
			err = w.ReadOverPool([]Use{useOf(rest)})
		case verb == "next":
			err = w.EndMessage(nil)
		case verb == "refuse":
			err = errRefused
		case verb == "rival":
			if got.level.IsRaised() {
				w.Failed(Conflict)
				err = errLost
			}
		case verb == "duplicate":
			w.Failed(HiddenRows)
			err = errRefused
		default:
			var lock []string
			lock, err = w.Admit([]Use{useOf(step)}, true)
			got.locks += len(lock)
		}
	}
	return err
}

func TestReadsThroughAPool(t *testing.T) {
	for _, c := range []struct {
		protection  Protection
		steps, want string
	}{
		{Snapshot, "pool find a, update a", "raised"},
		{Snapshot, "pool find a, insert a", "usual"},
		{Snapshot, "pool sum a, insert a", "refused"},
		{Snapshot, "insert a, pool sum a", "usual"},
		{Snapshot, "lock b, pool sum a, insert a", "usual"},
		{Snapshot, "early find a, update a", "refused"},
		{Chosen, "pool sum a, insert a", "usual"},
		{OneWriter, "pool sum a, insert a, update a", "usual"},
		{OneWriter, "early sum a, insert a", "refused"},
		{ReadLocks, "pool find a, update a", "refused"},
		{ReadLocks, "pool find b, update a", "usual"},
		{ReadLocks, "pool find a, lock a, update a", "usual"},
		{ReadLocks, "lock b, pool find a, update a", "usual"},
		{Chosen, "insert a, next, pool find a", "alone"},
		{OneWriter, "pool find a, update a, next, pool find a", "alone"},
		{OneWriter, "pool find b, update a, next, pool find b", "usual"},
		{Snapshot, "find a, next, update a", "usual"},
	} {
		outcome := play(t, &Series{Protector: newTestProtector()}, c.protection, c.steps)
		got := levelNames[outcome.level]
		if outcome.alone {
			got = "alone"
		} else if errors.Is(outcome.err, errOutside) {
			got = "refused"
		}
		if got != c.want {
			t.Errorf("%s, with protection %d: %s, want %s", c.steps, c.protection, got, c.want)
		}
	}
}

func TestAFailureAtTheWrongLevelRunsAgain(t *testing.T) {
	for _, c := range []struct {
		guess    Level
		steps    string
		wantRuns int
	}{
		{Serializable, "update b, sum a, refuse", 2},
		{Usual, "update b, sum a, refuse", 1},
		{Raised, "find a, refuse", 1},
		{Usual, "find a, insert a, duplicate", 2},
		{Usual, "insert a, duplicate", 1},
	} {
		got := play(t, &Series{Protector: newTestProtector(), Level: c.guess}, Snapshot, c.steps)
		if got.runs != c.wantRuns || !errors.Is(got.err, errRefused) {
			t.Errorf("%s, with the guess %s: %+v, want %d runs", c.steps, levelNames[c.guess], got, c.wantRuns)
		}
	}
}

func TestALoserGetsALockOrGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestProtector()
		p.Learn("", Need{Level: Raised})
		got := play(t, &Series{Protector: p, Level: Raised}, Snapshot, "find a, update a, rival")
		if want := (outcome{runs: lossesBeforeLocks + 1, level: Locking, locks: 1}); got != want || p.Need("").Level != Locking {
			t.Errorf("got %+v and the habit %+v, want %+v", got, p.Need(""), want)
		}

		got = play(t, &Series{Protector: newTestProtector(), Level: Raised}, Snapshot, "join a, update a, rival")
		if !errors.Is(got.err, mark.ErrStarved) || !strings.Contains(got.err.Error(), `"join a"`) || got.runs != maxLosses+1 {
			t.Errorf("got %+v, want ErrStarved with the statement", got)
		}
	})
}

func TestAStoppedHandlerCanReleaseItsLockButNotCommit(t *testing.T) {
	var w Watch
	w.begin(t.Context(), plan{Protector: newTestProtector(), level: Raised})
	w.Connect(Snapshot)
	w.Failed(Conflict)

	if _, err := w.Admit([]Use{{}}, true); err != nil {
		t.Errorf("a statement without tables is refused: %v", err)
	}
	if _, err := w.Admit([]Use{useOf("insert a")}, true); err == nil || w.EndMessage(nil) == nil || w.Err() == nil {
		t.Error("the transaction goes on after its conflict")
	}
}

func TestALoopKeepsTheHistoryShort(t *testing.T) {
	var h history
	for range 1000 {
		for _, step := range []string{"find a", "update a", "lock b", "read b", "insert b"} {
			h.add(new(useOf(step)), true, nil)
		}
	}
	if len(h.reads) > 50 {
		t.Errorf("the history has %d reads", len(h.reads))
	}
}
