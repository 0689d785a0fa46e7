package recovery

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Tables that were loaded from a dump are a copy. The original may have made their waiting calls
// since, and published their waiting messages. So in a copy, effects and relays are paused until a
// person runs yekbar recover or yekbar resume --all.
//
// Nobody writes this pause: it follows from the store's answer. So it holds before any process has
// started, and for effects that the database doesn't know yet.

// What people are told about a copy.
const (
	CopyCause = "the database is a copy, loaded from a dump or by logical replication"
	CopyText  = "effects and relays are paused, because " + CopyCause
	CopyMend  = "after a restore, stop all workers and run yekbar recover --reason TEXT; after a move, or in a copy that has its own broker and providers, run yekbar resume --all --reason TEXT"

	// CopySummary is short enough for a probe, and for a row of yekbar status.
	CopySummary = "paused in a copy of the database; for the way out, run yekbar doctor"
)

// ErrCopy is the problem that workers of effects and relays report in a copy.
var ErrCopy = errors.New(CopyText + ": " + CopyMend)

// CopyActor returns the actor that is shown for the pause of an effect in a copy. It is never stored.
func CopyActor() yekbar.Actor {
	return yekbar.Actor{Name: "yekbar", Reason: CopyCause + "; for the way out, run yekbar doctor"}
}

// A CopyWatch knows whether the tables of one worker or relay are a copy. Its zero value has no
// store, and finds none. It is safe for concurrent use.
type CopyWatch struct {
	Store    storage.Backend
	answer   atomic.Pointer[bool] // nil before the first answer
	hasAlarm atomic.Bool          // the alarm of a restore is open in the copy
}

// Ask asks the store. A dump can be loaded under a running process. So call Ask after each read of
// calls or messages, and before you act on them.
func (w *CopyWatch) Ask(ctx context.Context) (isCopy bool, err error) {
	if w.Store == nil {
		return false, nil
	}

	isCopy, err = w.Store.IsCopy(ctx)
	if isCopy {
		w.askForAlarm(ctx)
	}
	if err == nil {
		w.answer.Store(&isCopy)
	}
	return isCopy, err
}

// Follow is for regular calls, and returns Found. It asks at the start, and then only while the
// tables are a copy. So an idle process sends no statement for it.
func (w *CopyWatch) Follow(ctx context.Context) bool {
	if answer := w.answer.Load(); answer == nil || *answer {
		_, _ = w.Ask(ctx) // after an error, the next call asks again
	}
	return w.Found()
}

// Found reports whether the last answer said that the tables are a copy.
func (w *CopyWatch) Found() bool {
	answer := w.answer.Load()
	return answer != nil && *answer
}

// Problem returns ErrCopy. While the alarm of a restore is open, it names only the recovery instead.
func (w *CopyWatch) Problem() error {
	if w.hasAlarm.Load() {
		return fmt.Errorf("%s: %w", CopyText, yekbar.ErrRestoreAlarm)
	}
	return ErrCopy
}

// askForAlarm ignores errors, because the answer only chooses a text.
func (w *CopyWatch) askForAlarm(ctx context.Context) {
	if alarm, err := ReadAlarm(ctx, w.Store); err == nil {
		w.hasAlarm.Store(alarm != nil)
	}
}
