package standstill

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// unwatched returns a Watch that looks only when it is asked, so each pause of a test is a gap.
func unwatched() (*Watch, *strings.Builder) {
	var log strings.Builder
	return &Watch{logs: []*slog.Logger{slog.New(slog.NewTextHandler(&log, nil))}, looked: time.Now()}, &log
}

func (w *Watch) runFor(d time.Duration) {
	for range d / lookEvery {
		<-time.After(lookEvery)
		w.report()
	}
}

func TestWhatCountsAsAStandstill(t *testing.T) {
	for name, c := range map[string]struct {
		monotonic, onWall time.Duration
		want              string
	}{
		"a busy machine":        {4 * time.Second, 4 * time.Second, ""},
		"the clock is set back": {time.Second, -time.Hour, ""},
		"a breakpoint":          {2 * time.Minute, 2 * time.Minute, "for=2m0s"},
		"a laptop that is shut": {time.Second, 8 * time.Hour, "its machine slept"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, log := unwatched()
			began := time.Now()
			<-time.After(c.monotonic)
			w.advance(time.Now(), c.onWall)
			w.runFor(3 * time.Second)

			stood, lines := c.want != "", strings.Count(log.String(), "the process stood still")
			if w.Since(began) != stood || w.Recovering() != stood || (lines == 1) != stood || !strings.Contains(log.String(), c.want) {
				t.Errorf("%s: Since is %v, Recovering is %v, and the log has %q", name, w.Since(began), w.Recovering(), log)
			}
		})
	}
}

func TestAStandstillExplainsOnlyItsOwnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := unwatched()
		before := time.Now()
		w.runFor(time.Second)
		<-time.After(time.Minute)

		if !w.Recovering() {
			t.Error("a question that comes before the next look misses the standstill")
		}
		if w.Explains(before) || w.Since(time.Now()) {
			t.Error("the standstill explains what came before it or began after it")
		}
		w.runFor(recovery)
		if w.Recovering() {
			t.Error("the recovery doesn't end")
		}
	})
}

func TestEndlessStandstillsHideNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := unwatched()
		for ran := time.Duration(0); ran < 2*longestRecovery; ran += 10 * time.Second {
			<-time.After(time.Minute)
			if w.Recovering() != (ran < longestRecovery) {
				t.Errorf("after %v of work, Recovering is %v", ran, w.Recovering())
			}
			w.runFor(10 * time.Second)
		}
	})
}

func TestTheTimeBetweenTwoRunsIsNoStandstill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := new(Watch), time.Now()
		for range 2 {
			stop := w.Start(slog.New(slog.DiscardHandler))
			<-time.After(time.Minute)
			stop()
			<-time.After(time.Minute)
		}
		if w.Since(began) {
			t.Error("the Watch has found a standstill")
		}
	})
}

func TestVirtualTimeStaysAwayFromTheWatchOfTheProcess(t *testing.T) {
	if Of(t.Context()) != &process {
		t.Error("real time has no Watch")
	}
	synctest.Test(t, func(t *testing.T) {
		if Of(t.Context()) != nil {
			t.Error("virtual time has a Watch")
		}
	})
}
