package sqlstore

import (
	"context"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/trail"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/reports"
)

// The package reports has the statements of these methods.

var (
	_ storage.Surveyor    = (*Store)(nil)
	_ storage.MinuteStore = (*Store)(nil)
)

func (s *Store) reports() reports.Reporter {
	return reports.New(runner{s}, s.sql.Dialect, &s.sharedReads.reports)
}

// Consumers implements yekbar.OperatorStore.
func (s *Store) Consumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return s.reports().Consumers(ctx)
}

// CountHeld implements storage.HeldCounter.
func (s *Store) CountHeld(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error) {
	return s.reports().CountHeld(ctx, consumer)
}

// ListConsumers implements storage.Surveyor.
func (s *Store) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return s.reports().ListConsumers(ctx)
}

// Tally implements storage.Surveyor. It reads the rows of a sample, and counts the
// others in an index.
func (s *Store) Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (storage.Tally, error) {
	return s.reports().Tally(ctx, f, s.searches.FloorFor(f), sample)
}

// Heads implements storage.Surveyor.
func (s *Store) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	return s.reports().Heads(ctx, f)
}

// Discarded implements storage.Surveyor. It walks through the consumer's discards and
// restores until it has enough.
func (s *Store) Discarded(ctx context.Context, consumer string, limit int) (hs []*storage.Head, err error) {
	return s.reports().Discarded(ctx, consumer, limit)
}

// MinuteClock implements storage.MinuteStore.
func (s *Store) MinuteClock(ctx context.Context) (time.Time, error) {
	return s.reports().MinuteClock(ctx)
}

// SaveMinutes implements storage.MinuteStore. Workers never write the same row, so the nodes
// of a Galera cluster have no conflict. Calls at the same moment share a statement.
func (s *Store) SaveMinutes(ctx context.Context, rows []storage.WorkerMinute) error {
	return s.reports().SaveMinutes(ctx, rows)
}

// PruneMinutes implements storage.MinuteStore. It deletes the oldest half hour, a range of
// the primary key. If no row is old enough, it locks and writes nothing.
func (s *Store) PruneMinutes(ctx context.Context, before time.Time) (more bool, err error) {
	return s.reports().PruneMinutes(ctx, before)
}

// Minutes implements storage.MinuteStore.
func (s *Store) Minutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return s.reports().Minutes(ctx, width, from)
}

// LastMinutes implements storage.MinuteStore.
func (s *Store) LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return s.reports().LastMinutes(ctx, width, from)
}

// SumMinutes implements storage.MinuteStore. It groups in the order of the primary key, which
// needs no sorting.
func (s *Store) SumMinutes(ctx context.Context, width time.Duration, from time.Time) (sums []storage.WorkerMinute, err error) {
	return s.reports().SumMinutes(ctx, width, from)
}

// Trail is for Yekbar's own tools, which read a message's story with it. Its result can
// change with each release.
func (s *Store) Trail() trail.Reader { return batchReader{s.reports().Trail(s.cfg.Links), s} }
