package storetest_test

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

type (
	lastWriteWins struct{ *right }
	sumsNothing   struct{ *right }
	prunesMore    struct{ *right }
)

func (s lastWriteWins) SaveMinutes(ctx context.Context, rows []storage.WorkerMinute) error {
	if _, err := s.PruneMinutes(ctx, rows[0].Minute.Add(time.Minute)); err != nil {
		return err
	}
	return s.right.SaveMinutes(ctx, rows)
}

func (s sumsNothing) SumMinutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return s.Minutes(ctx, width, from)
}

func (s prunesMore) PruneMinutes(ctx context.Context, before time.Time) (bool, error) {
	return s.right.PruneMinutes(ctx, before.Add(time.Second))
}

var minuteTwins = []twin{
	{"lets a late write replace a newer minute", []string{"a worker's minute is replaced by its newer totals, and never by older ones"},
		func(r *right, _ *instance) yekbar.Store[tx] { return lastWriteWins{r} }},
	{"returns each worker's minutes as sums", []string{"minutes are read by width and time, summed up, and under a consumer's new name"},
		func(r *right, _ *instance) yekbar.Store[tx] { return sumsNothing{r} }},
	{"deletes one minute too many", []string{"old minutes are deleted, and no others"},
		func(r *right, _ *instance) yekbar.Store[tx] { return prunesMore{r} }},
}
