package storage

import (
	"context"
	"time"
)

// effectRates lets all workers of an effect share a rate limit. Each call needs a turn: a moment
// before which it doesn't begin.
type effectRates interface {
	// ReadRate changes and locks nothing. For an unknown effect only Now is set.
	ReadRate(ctx context.Context, consumer string) (EffectRate, error)
	// TakeTurn does [EffectRate.Take] for one caller at a time.
	TakeTurn(ctx context.Context, consumer string, interval, within time.Duration) (wait time.Duration, taken bool, err error)
	// PauseCalls moves PausedUntil to d from now, unless it is later already.
	PauseCalls(ctx context.Context, consumer string, d time.Duration) error
}

// EffectRate is the state of an effect's rate limit. Times are those of the database's clock.
type EffectRate struct {
	LastTurn    time.Time     // may be in the future; zero: there was none
	Interval    time.Duration // with which LastTurn was taken
	PausedUntil time.Time     // the destination wants no call before it; zero: it never said so
	Now         time.Time
}

// Pause returns how long the destination still wants no calls, or 0.
func (r EffectRate) Pause() time.Duration { return max(0, r.PausedUntil.Sub(r.Now)) }

// Wait returns the time until the next free turn, if turns are interval apart. Turns that
// nobody took are not saved up.
func (r EffectRate) Wait(interval time.Duration) time.Duration {
	return max(r.Pause(), r.LastTurn.Add(interval).Sub(r.Now))
}

// Take returns the time until the next free turn. It takes that turn unless the time is
// longer than within.
func (r *EffectRate) Take(interval, within time.Duration) (wait time.Duration, taken bool) {
	wait = r.Wait(interval)
	if wait > within {
		return wait, false
	}

	r.LastTurn = r.Now.Add(wait)
	r.Interval = interval
	return wait, true
}
