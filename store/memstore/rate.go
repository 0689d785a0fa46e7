package memstore

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// ReadRate implements storage.Backend.
func (s *backend) ReadRate(ctx context.Context, consumer string) (rate storage.EffectRate, err error) {
	err = s.withRate(ctx, consumer, func(r *storage.EffectRate) { rate = *r })
	return rate, err
}

// TakeTurn implements storage.Backend.
func (s *backend) TakeTurn(ctx context.Context, consumer string, interval, within time.Duration) (wait time.Duration, taken bool, err error) {
	err = s.withRate(ctx, consumer, func(r *storage.EffectRate) { wait, taken = r.Take(interval, within) })
	return wait, taken, err
}

// PauseCalls implements storage.Backend.
func (s *backend) PauseCalls(ctx context.Context, consumer string, d time.Duration) error {
	return s.withRate(ctx, consumer, func(r *storage.EffectRate) { r.PausedUntil = r.Now.Add(max(d, r.Pause())) })
}

func (s *backend) withRate(ctx context.Context, consumer string, fn func(*storage.EffectRate)) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("memstore: the rate limit of effect %q: %w", consumer, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rates[consumer]
	r.Now = s.now()
	fn(&r)
	s.rates[consumer] = r
	return nil
}
