package sim

import (
	"context"
	"iter"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// These reads meet faults, and need no checks of their own.

func (s store) Check(ctx context.Context) error {
	return do(ctx, s.p, reads, "check-tables", func(ctx context.Context) error {
		return s.Database.Check(ctx)
	})
}

func (s store) Risks(ctx context.Context) ([]yekbar.Warning, error) {
	return call(ctx, s.p, reads, "read-risks", func(ctx context.Context) ([]yekbar.Warning, error) {
		return s.Database.Risks(ctx)
	})
}

func (s store) Shard(ctx context.Context) (string, error) {
	return call(ctx, s.p, reads, "read-shard", func(ctx context.Context) (string, error) {
		return s.Database.Shard(ctx)
	})
}

func (s store) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return call(ctx, s.p, reads, "list-consumers", func(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
		return s.Database.ListConsumers(ctx)
	})
}

func (s store) Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (storage.Tally, error) {
	return call(ctx, s.p, reads, "count-held", func(ctx context.Context) (storage.Tally, error) {
		return s.Database.Tally(ctx, f, sample)
	})
}

func (s store) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	return list(ctx, s.p, reads, "list-held", func(ctx context.Context) iter.Seq2[*storage.Head, error] {
		return s.Database.Heads(ctx, f)
	})
}

func (s store) Discarded(ctx context.Context, consumer string, limit int) ([]*storage.Head, error) {
	return call(ctx, s.p, reads, "list-discarded", func(ctx context.Context) ([]*storage.Head, error) {
		return s.Database.Discarded(ctx, consumer, limit)
	})
}

func (s store) FindClaims(ctx context.Context, consumer, id string) ([]string, error) {
	return call(ctx, s.p, reads, "find-claims", func(ctx context.Context) ([]string, error) {
		return s.Database.FindClaims(ctx, consumer, id)
	})
}

func (s store) Replays(ctx context.Context, f storage.ReplayFilter) ([]storage.ReplayProgress, error) {
	return call(ctx, s.p, reads, "list-replays", func(ctx context.Context) ([]storage.ReplayProgress, error) {
		return s.Database.Replays(ctx, f)
	})
}
