package outbox

import (
	"context"
	"slices"
	"time"
)

// wakeDue lets the table release rows whose time has come.
func (l *loop) wakeDue(lanes []Lane, now time.Time) bool {
	if now.Before(l.wakeAt) {
		return false
	}
	l.fetching = true
	l.call(func() func() {
		var woken Woken
		err := l.ask(callWake, func(ctx context.Context) (err error) {
			woken, err = l.queue.Wake(ctx, lanes)
			return err
		})
		return func() {
			l.wakeAt = time.Now().Add(l.poll.pause)
			if !l.answered(callWake, err) {
				l.wakeBy(time.Now().Add(repeatAfter))
				l.startOver() // some may have been released all the same
				l.lateWakeUntil = time.Now().Add(l.config.Lease)
			}
			l.noteFreeLanes(woken)
			if len(woken.Rows)+len(woken.Keys) > 0 {
				l.wakeAt = time.Now() // there may be more
			}
			for _, first := range woken.Keys {
				l.readAgain(first.Message.OrderingKey, first.Lane, first.Position-1)
			}
			slices.SortFunc(woken.Rows, func(a, b *Row) int { return int(a.Position - b.Position) })
			for _, row := range woken.Rows {
				if e := l.entries[row.Position]; e != nil {
					e.dueAgain = true
				}
				l.place(row)
			}
			l.endFetch()
		}
	})
	return true
}

// wakeBy lets the table release due rows at t or before.
func (l *loop) wakeBy(t time.Time) {
	if t.Before(l.wakeAt) {
		l.wakeAt = t
	}
}
