package timers

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A restore brings back timers that were moved, cancelled or fired since the backup. That matters twice:
//
//   - The messages that have moved or cancelled them count as acknowledged, until yekbar recover has
//     rewound the broker. So timers that wait for a consumer wait for that too.
//   - A timer that fires again plans its effects again, perhaps long after the recovery. Their calls
//     may have been made. So these effects get the mark that the recovery gives to waiting calls.

// recoveryLasts is how long the state of the recovery counts after it was read.
const recoveryLasts = time.Second

// A recoveryWatch knows the last recovery. Only markFor may be called at the same time as others.
type recoveryWatch struct {
	store storage.Backend

	readAt       time.Time
	awaitsRewind bool                           // the database has lost messages that no broker delivers again yet
	last         atomic.Pointer[recovery.State] // nil before the first read
}

// read brings the watch up to date.
func (r *recoveryWatch) read(ctx context.Context) error {
	began := time.Now()
	if began.Sub(r.readAt) < recoveryLasts {
		return nil
	}

	// The alarm comes first, because the recovery that ends it may begin in between.
	alarm, err := recovery.ReadAlarm(ctx, r.store)
	if err != nil {
		return err
	}
	state, err := recovery.Recover.Read(ctx, r.store)
	if err != nil {
		return err
	}

	r.readAt = began
	r.awaitsRewind = state.Stage == recovery.Begun || (alarm != nil && state.Stage != recovery.Rewound)
	r.last.Store(&state)
	return nil
}

// markFor returns the mark for the effects of a timer that may have fired before the restore, or "".
func (r *recoveryWatch) markFor(m *yekbar.Message) string {
	state := r.last.Load()
	if state == nil || !mayHaveFired(m, state) {
		return ""
	}
	return recovery.Mark(state.SameKeysSince)
}

func mayHaveFired(m *yekbar.Message, s *recovery.State) bool {
	// Without the header, the timer counts as very old.
	setAt, _ := time.Parse(time.RFC3339Nano, m.Header.Get(headers.TimerSetAt))

	switch {
	case !s.Open() && s.Stage != recovery.Finished:
		return false
	case setAt.Before(s.Began):
		// The timer is from the backup, and m.Time is when it was due.
		return m.Time.Before(s.Began)
	default:
		// A message that is applied again has set it, or a new one. Nothing tells them apart.
		return s.Open() || setAt.Before(s.Entry.At)
	}
}
