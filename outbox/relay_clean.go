package outbox

import (
	"context"
	"time"
)

// clean deletes sent rows that were kept long enough.
func (l *loop) clean(now time.Time) {
	const (
		every       = 10 * time.Second
		rowsPerCall = 1000
	)

	due := l.config.Keep > 0 && !now.Before(l.cleanAt)
	if !due || l.cleaning {
		return
	}

	l.cleaning = true
	l.call(func() func() {
		var more bool
		err := l.ask(callClean, func(ctx context.Context) (err error) {
			_, more, err = l.queue.Clean(ctx, l.config.Keep, rowsPerCall)
			return err
		})

		return func() {
			l.cleaning = false
			l.cleanAt = time.Now().Add(every)
			if !l.answered(callClean, err) {
				l.cleanAt = time.Now().Add(repeatAfter)
			} else if more {
				l.cleanAt = time.Now().Add(minPause)
			}
		}
	})
}
