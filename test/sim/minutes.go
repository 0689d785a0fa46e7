package sim

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A figureWriter is the owner of rows of worker_minutes.
type figureWriter struct {
	store
	id, consumer string
}

func (s store) MinuteClock(ctx context.Context) (time.Time, error) {
	return call(ctx, s.p, reads, "read-clock", s.Database.MinuteClock)
}

func (s store) SaveMinutes(ctx context.Context, rows []storage.WorkerMinute) error {
	last := rows[len(rows)-1]
	s.p.locked(func() {
		if f := (figureWriter{s, rows[0].Worker, rows[0].Consumer}); !slices.Contains(s.p.figureWriters, f) {
			s.p.figureWriters = append(s.p.figureWriters, f)
		}
		s.p.checkWarnings(last)
	})
	return do(ctx, s.p, writes, "save-minutes", func(ctx context.Context) error {
		err := s.Database.SaveMinutes(ctx, rows)
		if of, ok := roleOf(last.Consumer); ok && err == nil {
			s.p.locked(func() { s.p.noteHeard(of, last) })
		}
		return err
	})
}

func (s store) LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return call(ctx, s.p, reads, "read-minutes", func(ctx context.Context) ([]storage.WorkerMinute, error) {
		return s.Database.LastMinutes(ctx, width, from)
	})
}

func (s store) PruneMinutes(ctx context.Context, before time.Time) (bool, error) {
	return call(ctx, s.p, writes, "prune-minutes", func(ctx context.Context) (bool, error) { return s.Database.PruneMinutes(ctx, before) })
}

// checkMinutes checks at the end that no writer has counted more messages than its process
// has committed. A worker's rows never exceed its Stats, and equal them after a clean stop.
func (w *world) checkMinutes() {
	for _, width := range []time.Duration{minutes.Narrow, minutes.Wide} {
		sums, stopped := map[string][4]int64{}, map[string]bool{}
		for _, db := range []*Database{w.orders.db, w.ledger.db} {
			for _, r := range must.Get(db.Minutes(background, width, w.began.Add(-width))) {
				n := sums[r.Worker]
				sums[r.Worker] = [4]int64{n[0] + r.Applied, n[1] + r.Duplicates, n[2] + r.Failed, n[3] + r.Died}
				stopped[r.Worker] = stopped[r.Worker] || r.State == minutes.Stopped
			}
		}
		for _, f := range w.figureWriters {
			got := sums[f.id]
			if commits := f.p.commits[f.consumer]; f.consumer != "" && got[0] > commits {
				w.violate("minutes", "%s has counted %d messages of %s, but committed %d", f.p.name, got[0], f.consumer, commits)
			}
			for _, worker := range f.p.app.Workers() {
				if worker.Name() == f.consumer {
					s := worker.Stats()
					want := [4]int64{s.Applied, s.Duplicates + s.Outdated, s.Failed, s.SetAside}
					if got != want && (stopped[f.id] || got[0] > want[0] || got[1] > want[1] || got[2] > want[2] || got[3] > want[3]) {
						w.violate("minutes", "the rows of %s for %s add up to %v, its Stats are %v", f.p.name, f.consumer, got, want)
					}
				}
			}
		}
	}
}
