package storetest_test

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
)

type erasesWrongly struct {
	*right
	mistake string
}

func (s erasesWrongly) Eraser() erasure.Eraser {
	return wrongEraser{s.right.Eraser(), s.right, s.mistake}
}

type wrongEraser struct {
	erasure.Eraser
	store   *right
	mistake string
}

const (
	erasesClaim    = "erases the claim too"
	alwaysForces   = "erases a pending message without force"
	onlyDiscards   = "keeps a copy of a message that it was forced to erase"
	sparesOutbox   = "doesn't erase the copies of the outbox"
	ignoresAge     = "lets young copies expire"
	expiresUnclear = "lets an unclear effect expire"
)

func (w wrongEraser) Erase(ctx context.Context, t erasure.Trace, force bool, by yekbar.Actor) (bool, error) {
	switch {
	case w.mistake == onlyDiscards && force:
		return true, w.store.Discard(ctx, t.Consumer, t.MessageID, storage.AnyVersion, by)
	case w.mistake == sparesOutbox && t.Place == erasure.InOutboxLog:
		return false, nil
	}
	discarded, err := w.Eraser.Erase(ctx, t, force || w.mistake == alwaysForces, by)
	if err == nil && w.mistake == erasesClaim {
		err = w.store.Forget(ctx, t.Consumer, t.MessageID, by)
	}
	return discarded, err
}

func (w wrongEraser) ExpireCopies(ctx context.Context, s erasure.Step) ([]int64, error) {
	if w.mistake == ignoresAge {
		s.Age = -1
	}
	return w.Eraser.ExpireCopies(ctx, s)
}

func (w wrongEraser) ExpireDead(ctx context.Context, s erasure.Step) ([]int64, error) {
	if w.mistake == expiresUnclear {
		_ = w.store.Discard(ctx, s.Consumer, yekbar.ReasonUnknown, storage.AnyVersion, s.By) // only the first call finds it
	}
	return w.Eraser.ExpireDead(ctx, s)
}

func eraseTwin(mistake string, caught ...string) twin {
	return twin{mistake, caught, func(r *right, _ *instance) yekbar.Store[tx] { return erasesWrongly{r, mistake} }}
}

var eraseTwins = []twin{
	eraseTwin(erasesClaim, "erasing removes results and copies, and keeps the claim", "erasing waits for a running attempt"),
	eraseTwin(alwaysForces, "erasing discards a pending message only if forced, and for good", "erasing a row of the outbox lets its key go on"),
	eraseTwin(onlyDiscards, "erasing discards a pending message only if forced, and for good"),
	eraseTwin(sparesOutbox, "erasing a row of the outbox lets its key go on"),
	eraseTwin(ignoresAge, "old copies expire, and their entries stay"),
	eraseTwin(expiresUnclear, "dead messages expire unless they may have taken effect, or others wait behind them"),
}
