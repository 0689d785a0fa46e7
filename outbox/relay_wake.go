package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// wakeDue starts a call of Wake if it is due. Wake releases the rows whose time has come: delayed
// messages, retries, and the rows of held keys. The scan may have passed their positions long ago.
func (l *loop) wakeDue(lanes []outboxtable.Lane, now time.Time) (started bool) {
	if now.Before(l.wakeAt) {
		return false
	}

	l.fetching = true
	l.call(func() func() {
		var woken outboxtable.Woken
		err := l.ask(callWake, func(ctx context.Context) (err error) {
			woken, err = l.queue.Wake(ctx, lanes)
			return err
		})

		return func() {
			l.handleWoken(woken, err)
			l.endFetch()
		}
	})
	return true
}

// handleWoken schedules the next call of Wake, and places the rows that this call has released.
func (l *loop) handleWoken(woken outboxtable.Woken, err error) {
	l.wakeAt = time.Now().Add(l.poll.pause)
	if !l.answered(callWake, err) {
		// The database may have released rows despite the error, or may still do so. The relay
		// doesn't know which rows, so it scans the whole table again.
		l.wakeBy(time.Now().Add(repeatAfter))
		l.startOver()
		l.lateWakeUntil = time.Now().Add(l.config.Lease)
	}
	l.noteFreeLanes(woken)

	// One call releases a limited number of rows, so more may be due.
	if len(woken.Rows)+len(woken.Keys) > 0 {
		l.wakeAt = time.Now()
	}

	for _, first := range woken.Keys {
		l.readAgain(first.Message.OrderingKey, first.Lane, first.Position-1)
	}

	slices.SortFunc(woken.Rows, func(a, b *outboxtable.Row) int { return int(a.Position - b.Position) })
	for _, row := range woken.Rows {
		// The entry of the failed attempt may still be in memory. Then place ignores the row, and
		// forgetRecorded has it read again.
		if e := l.entries[row.Position]; e != nil {
			e.dueAgain = true
		}
		l.place(row)
	}
}

// wakeBy makes the next call of Wake due at t or before.
func (l *loop) wakeBy(t time.Time) {
	if t.Before(l.wakeAt) {
		l.wakeAt = t
	}
}
