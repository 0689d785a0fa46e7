package sqlstore

import (
	"context"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/reports"
)

// The package reports has the statements of these methods.

func (s *backend) reports() reports.Reporter {
	return reports.New(runner{s}, s.sql.Dialect, &s.sharedReads.reports)
}

// Consumers implements storage.Backend.
func (s *backend) Consumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return s.reports().Consumers(ctx)
}

// CountHeld implements storage.Backend.
func (s *backend) CountHeld(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error) {
	return s.reports().CountHeld(ctx, consumer)
}

// ListConsumers implements storage.Backend.
func (s *backend) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return s.reports().ListConsumers(ctx)
}

// Tally implements storage.Backend. It reads the rows of a sample, and counts the
// others in an index.
func (s *backend) Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (storage.Tally, error) {
	return s.reports().Tally(ctx, f, s.searches.FloorFor(f), sample)
}

// Heads implements storage.Backend.
func (s *backend) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	return s.reports().Heads(ctx, f)
}

// Discarded implements storage.Backend. It walks through the consumer's discards and
// restores until it has enough.
func (s *backend) Discarded(ctx context.Context, consumer string, limit int) (hs []*storage.Head, err error) {
	return s.reports().Discarded(ctx, consumer, limit)
}

// MinuteClock implements storage.Backend.
func (s *backend) MinuteClock(ctx context.Context) (time.Time, error) {
	return s.reports().MinuteClock(ctx)
}

// SaveMinutes implements storage.Backend. Workers never write the same row, so the nodes
// of a Galera cluster have no conflict. Calls at the same moment share a statement.
func (s *backend) SaveMinutes(ctx context.Context, rows []storage.WorkerMinute) error {
	return s.reports().SaveMinutes(ctx, rows)
}

// PruneMinutes implements storage.Backend. It deletes the oldest half hour, a range of
// the primary key. If no row is old enough, it locks and writes nothing.
func (s *backend) PruneMinutes(ctx context.Context, before time.Time) (more bool, err error) {
	return s.reports().PruneMinutes(ctx, before)
}

// Minutes implements storage.Backend.
func (s *backend) Minutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return s.reports().Minutes(ctx, width, from)
}

// LastMinutes implements storage.Backend.
func (s *backend) LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return s.reports().LastMinutes(ctx, width, from)
}

// SumMinutes implements storage.Backend. It groups in the order of the primary key, which
// needs no sorting.
func (s *backend) SumMinutes(ctx context.Context, width time.Duration, from time.Time) (sums []storage.WorkerMinute, err error) {
	return s.reports().SumMinutes(ctx, width, from)
}

// Trail implements storage.Backend.
func (s *backend) Trail() trail.Reader { return batchReader{s.reports().Trail(s.cfg.Links), s} }
