package outbox

import (
	"context"
	"time"
)

// clean deletes sent rows that were kept long enough.
func (l *loop) clean(now time.Time) {
	const every, most = 10 * time.Second, 1000
	if l.config.Keep <= 0 || l.cleaning || now.Before(l.cleanAt) {
		return
	}
	l.cleaning = true
	l.call(func() func() {
		var more bool
		err := l.ask(callClean, func(ctx context.Context) (err error) {
			_, more, err = l.queue.Clean(ctx, l.config.Keep, most)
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
