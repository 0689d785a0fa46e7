package memstore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

type minuteKey struct {
	width            time.Duration
	minute           int64
	consumer, worker string
}

// MinuteClock implements storage.Backend.
func (s *backend) MinuteClock(context.Context) (time.Time, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now(), nil
}

// SaveMinutes implements storage.Backend.
func (s *backend) SaveMinutes(ctx context.Context, rows []storage.WorkerMinute) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("memstore: save the figures of a worker: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range rows {
		if k := (minuteKey{r.Width, r.Minute.Unix(), r.Consumer, r.Worker}); !s.minutes[k].SeenAt.After(r.SeenAt) {
			s.minutes[k] = copyMinute(r)
		}
	}
	return nil
}

func copyMinute(r storage.WorkerMinute) storage.WorkerMinute {
	r.Problems, r.Topics, r.Warnings = slices.Clone(r.Problems), slices.Clone(r.Topics), slices.Clone(r.Warnings)
	return r
}

// PruneMinutes implements storage.Backend.
func (s *backend) PruneMinutes(_ context.Context, before time.Time) (more bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.minutes, func(_ minuteKey, r storage.WorkerMinute) bool { return r.Minute.Before(before) })
	return false, nil
}

// Minutes implements storage.Backend.
func (s *backend) Minutes(ctx context.Context, width time.Duration, from time.Time) (rows []storage.WorkerMinute, err error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("memstore: read the figures of the workers: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.minutes {
		if r.Width == width && !r.Minute.Before(from) {
			r.Consumer = cmp.Or(s.consumers[r.Consumer].renamedTo, r.Consumer)
			rows = append(rows, copyMinute(r))
		}
	}
	return rows, nil
}

// LastMinutes implements storage.Backend.
func (s *backend) LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	rows, err := s.Minutes(ctx, width, from)
	last := map[minuteKey]storage.WorkerMinute{}
	for _, r := range rows {
		if k := (minuteKey{consumer: r.Consumer, worker: r.Worker}); r.Minute.After(last[k].Minute) {
			last[k] = r
		}
	}
	return slices.Collect(maps.Values(last)), err
}

// SumMinutes implements storage.Backend.
func (s *backend) SumMinutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	rows, err := s.Minutes(ctx, width, from)
	sums := map[minuteKey]storage.WorkerMinute{}
	for _, r := range rows {
		k := minuteKey{minute: r.Minute.Unix(), consumer: r.Consumer}
		sum := sums[k]
		sums[k] = storage.WorkerMinute{
			Minute: r.Minute, Consumer: r.Consumer, MaxLag: max(sum.MaxLag, r.MaxLag), HasLag: sum.HasLag || r.HasLag,
			Applied: sum.Applied + r.Applied, Duplicates: sum.Duplicates + r.Duplicates, Failed: sum.Failed + r.Failed, Died: sum.Died + r.Died,
		}
	}
	return slices.Collect(maps.Values(sums)), err
}
