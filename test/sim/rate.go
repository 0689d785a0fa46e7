package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func (s store) ReadRate(ctx context.Context, consumer string) (storage.EffectRate, error) {
	return call(ctx, s.p, reads, "read-rate", func(ctx context.Context) (storage.EffectRate, error) { return s.Database.ReadRate(ctx, consumer) })
}

func (s store) TakeTurn(ctx context.Context, consumer string, interval, within time.Duration) (time.Duration, bool, error) {
	return call2(ctx, s.p, writes, "take-turn "+consumer, func(ctx context.Context) (time.Duration, bool, error) {
		wait, taken, err := s.Database.TakeTurn(ctx, consumer, interval, within)
		if taken {
			s.p.locked(func() { s.p.turns = append(s.p.turns, time.Now().Add(wait)) })
		}
		return wait, taken, err
	})
}

// PauseCalls also holds up the turns that processes are waiting for.
func (s store) PauseCalls(ctx context.Context, consumer string, d time.Duration) error {
	// The refused call waits that long from now on, also if a freeze has made this write fail.
	defer s.p.locked(func() { s.p.noteFault(d) })

	return do(ctx, s.p, writes, "pause-calls "+d.String(), func(ctx context.Context) error {
		until := time.Now().Add(d - time.Millisecond) // SQLite's clock has no finer steps
		err := s.Database.PauseCalls(ctx, consumer, d)
		s.p.locked(func() {
			s.p.noteFault(d)
			for _, p := range s.p.all {
				for i, turn := range p.turns {
					if err == nil && p.db == s.Database && p.release.name[effectRole] == consumer && turn.After(time.Now()) && turn.Before(until) {
						p.turns[i] = until
					}
				}
			}
		})
		return err
	})
}

// useTurn checks that a request to the provider has a turn of its own. The error is the
// provider's wish for a pause. It needs the lock.
func (p *process) useTurn(id string) error {
	if !p.release.rated {
		return nil
	}
	if i := slices.IndexFunc(p.turns, func(turn time.Time) bool { return !turn.After(time.Now()) }); i >= 0 {
		p.turns = slices.Delete(p.turns, i, i+1)
	} else {
		p.violate("rate", "a request about %s has no turn, or is made in a pause", id)
	}
	if p.calm() || p.random.IntN(5) > 0 {
		return nil
	}
	return effect.RetryAllAfter(effect.NotDone(errors.New("too many requests")), p.upTo(pick(p.random, 10*time.Second, 2*time.Minute)))
}
