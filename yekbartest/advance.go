package yekbartest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// shortestStep lets work that is due at almost the same time share a step.
const shortestStep = 100 * time.Millisecond

// Advance lets the services work as if d had passed. Timers, retries and scheduled outbox messages
// become due in their order, and Advance calls [Wait] before and after each. So a timer that another
// one sets fires too, if it is due within d.
//
// Advance moves the due times in the store, and no clock. time.Now, now() in SQL, the retention of
// claims and effect.Config.Repeat see no time pass. Real time goes on as well, so don't test a delay
// to the second. Don't use Advance on a database that other tests use meanwhile.
func Advance(t testing.TB, d time.Duration, services ...Service) {
	t.Helper()
	if err := advance(context.Background(), d, services); err != nil {
		t.Fatalf("yekbartest: Advance: %v", err)
	}
}

func advance(ctx context.Context, d time.Duration, services []Service) error {
	if d < 0 {
		return fmt.Errorf("the time is %v, and can't go back", d)
	}

	for {
		all, err := awaitIdle(ctx, services)
		if err != nil || d == 0 {
			return err
		}

		step, err := takeStep(ctx, all, d)
		if err != nil {
			return err
		}
		d -= step
	}
}

// takeStep moves all due times until the next work is due, but by limit at most. It returns by how much.
func takeStep(ctx context.Context, all []*progress.Parts, limit time.Duration) (step time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()

	step = limit
	before := make([]schedule, len(all))
	for i, parts := range all {
		if before[i], err = readSchedule(ctx, parts.Store); err != nil {
			return 0, err
		}
		if s := before[i]; len(s.due) > 0 {
			step = min(step, max(shortestStep, slices.MinFunc(s.due, time.Time.Compare).Sub(s.now)))
		}
	}

	for i, parts := range all {
		// Services may share their tables. Their times have then moved already.
		present, err := readSchedule(ctx, parts.Store)
		if err != nil {
			return 0, err
		}
		if len(present.due) == 0 || !present.last().Equal(before[i].last()) {
			continue
		}

		if err := moveDueTimes(ctx, parts.Store, step); err != nil {
			return 0, fmt.Errorf("move the due times: %w", err)
		}
	}
	return step, nil
}

// A schedule has the future times at which work of a store is due.
type schedule struct {
	now time.Time
	due []time.Time
}

func (s *schedule) add(due time.Time) {
	if due.After(s.now) {
		s.due = append(s.due, due)
	}
}

func (s *schedule) last() time.Time {
	if len(s.due) == 0 {
		return time.Time{}
	}
	return slices.MaxFunc(s.due, time.Time.Compare)
}

func readSchedule(ctx context.Context, store storage.Backend) (s schedule, err error) {
	if s.now, err = store.MinuteClock(ctx); err != nil {
		return s, err
	}

	parked, err := parkedHeads(ctx, store)
	if err != nil {
		return s, err
	}
	mayAwaitTurn := map[string]bool{}
	for _, h := range parked {
		if !isOverdueTimer(h, s.now) {
			s.add(h.Due)
		}
		if !h.Due.After(s.now) {
			mayAwaitTurn[h.Consumer] = true
		}
	}

	// An effect that is due may wait for its rate limit.
	for effect := range mayAwaitTurn {
		rate, err := store.ReadRate(ctx, effect)
		if err != nil {
			return s, err
		}
		s.add(rate.LastTurn.Add(rate.Interval))
		s.add(rate.PausedUntil)
	}

	for row, err := range store.OutboxQueue().Heads(ctx, outboxtable.Filter{State: outboxtable.Waiting}) {
		if err != nil {
			return s, err
		}
		s.add(row.Due)
	}
	return s, nil
}

// moveDueTimes makes all future due times earlier by d. It moves none into the past.
func moveDueTimes(ctx context.Context, store storage.Backend, d time.Duration) error {
	// Only memstore can do that itself. No store with a database has such a method.
	if memory, ok := yekbar.Find[interface{ MoveDueTimes(time.Duration) }](store); ok {
		memory.MoveDueTimes(d)
		return nil
	}
	return moveDueTimesSQL(ctx, store, d)
}
