package storetest_test

import (
	"context"
	"math"
	"time"

	"github.com/yekbar-go/yekbar"
)

type (
	sharesTurns struct{ *right }
	wastesTurns struct{ *right }
	addsPauses  struct{ *right }
)

func (s sharesTurns) TakeTurn(ctx context.Context, consumer string, interval, within time.Duration) (time.Duration, bool, error) {
	wait, _, err := s.right.TakeTurn(ctx, consumer, interval, 0)
	return wait, wait <= within, err
}

func (s wastesTurns) TakeTurn(ctx context.Context, consumer string, interval, within time.Duration) (time.Duration, bool, error) {
	wait, _, err := s.right.TakeTurn(ctx, consumer, interval, math.MaxInt64)
	return wait, wait <= within, err
}

func (s addsPauses) PauseCalls(ctx context.Context, consumer string, d time.Duration) error {
	r, err := s.ReadRate(ctx, consumer)
	if err != nil {
		return err
	}
	return s.right.PauseCalls(ctx, consumer, r.Pause()+d)
}

var rateTwins = []twin{
	{"gives all who wait the same turn", []string{"callers at the same time get different turns"},
		func(r *right, _ *instance) yekbar.Store[tx] { return sharesTurns{r} }},
	{"uses up a turn that it refuses", []string{"a turn that comes too late stays free"},
		func(r *right, _ *instance) yekbar.Store[tx] { return wastesTurns{r} }},
	{"adds pauses up", []string{"the longest pause holds up the turns of its effect"},
		func(r *right, _ *instance) yekbar.Store[tx] { return addsPauses{r} }},
}
