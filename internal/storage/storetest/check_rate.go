package storetest

import (
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// These checks count in days, so that the time that they take doesn't matter.
const turnDay = 24 * time.Hour

func rateChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "callers at the same time get different turns", run: turnsDiffer[Tx]},
		{name: "a turn that comes too late stays free", run: lateTurn[Tx]},
		{name: "the longest pause holds up the turns of its effect", run: pausedTurns[Tx]},
	}
}

// wantTurn asks for a turn. The times are in days.
func (e *env[Tx]) wantTurn(consumer string, interval, within, want int) {
	e.Helper()
	s := e.backend
	e.done("TakeTurn", func() error {
		wait, taken, err := s.TakeTurn(e.ctx, consumer, time.Duration(interval)*turnDay, time.Duration(within)*turnDay)
		if err == nil && (int(wait.Round(turnDay)/turnDay) != want || taken != (want <= within)) {
			e.Errorf("TakeTurn within %d days returned %v and %v, want a turn in %d days", within, wait, taken, want)
		}
		return err
	})
}

func turnsDiffer[Tx any](e *env[Tx]) {
	s := e.backend
	var callers sync.WaitGroup
	var turns sync.Map
	for range 8 {
		callers.Go(func() {
			wait, err := retry(e.ctx, func() (time.Duration, error) {
				wait, _, err := s.TakeTurn(e.ctx, suite, turnDay, 100*turnDay)
				return wait, err
			})
			if _, twice := turns.Swap(wait.Round(turnDay), nil); twice || err != nil {
				e.Errorf("TakeTurn returned %v and %v, want a turn that no other caller has", wait, err)
			}
		})
	}
	callers.Wait()
	e.wantTurn(suite, 1, 100, 8)
}

func lateTurn[Tx any](e *env[Tx]) {
	e.wantTurn(suite, 9, 0, 0)
	e.wantTurn(suite, 9, 8, 9)
	e.wantTurn(suite, 2, 8, 2) // a new rate counts at once
}

func pausedTurns[Tx any](e *env[Tx]) {
	s := e.backend
	read := func() (storage.EffectRate, error) { return s.ReadRate(e.ctx, suite) }
	if r := get(e, "ReadRate", read); r.Now.IsZero() || r != (storage.EffectRate{Now: r.Now}) {
		e.Errorf("ReadRate of a new effect returned %+v, want only Now", r)
	}
	for _, d := range []time.Duration{turnDay, 5 * turnDay, 2 * turnDay} {
		e.done("PauseCalls", func() error { return s.PauseCalls(e.ctx, suite, d) })
	}
	e.wantTurn("another", 1, 9, 0)
	e.wantTurn(suite, 1, 4, 5)
	e.wantTurn(suite, 1, 9, 5)
	e.wantTurn(suite, 1, 9, 6)
	if r := get(e, "ReadRate", read); r.Pause().Round(turnDay) != 5*turnDay || r.LastTurn.Sub(r.PausedUntil) != turnDay || r.Interval != turnDay {
		e.Errorf("ReadRate returned %+v, want a pause of five days, and a turn one day after it", r)
	}
}
