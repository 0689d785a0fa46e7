package worker

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

// A poller takes parked messages from the database when they are due.
type poller struct {
	few    int           // look again as soon as no more than this many are in the worker, beside those taken ahead
	pause  time.Duration // the longest pause between two looks
	wake   chan struct{} // look at once
	bell   chan struct{} // look at once, because a commit has planned the effect
	keysAt time.Time     // when the held keys are read next; only poll uses it

	// announced: the bell has rung since the last pause that ran out. Further effects will
	// probably ring it too, so quick looks would find nothing. Only poll uses it.
	announced bool
	// caughtUp: the last look has succeeded, and left no reason to expect more.
	caughtUp atomic.Bool

	mu sync.Mutex
	// taken has the parked messages in this worker, by ID and version. The database may
	// lease the next version to it before the job that has stored that one is released.
	taken map[string]*job
	due   time.Time   // when the next message that this worker parked is due
	timer *time.Timer // fires then
}

func newPoller(few int) *poller {
	return &poller{
		few: few, pause: pollMax, wake: make(chan struct{}, 1), bell: make(chan struct{}, 1),
		taken: map[string]*job{}, timer: time.NewTimer(math.MaxInt64),
	}
}

// expect notes that this worker has parked a message for delay.
func (p *poller) expect(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if at := now.Add(max(delay, pollMin)); p.due.Before(now) || at.Before(p.due) {
		p.due = at
		p.timer.Reset(at.Sub(now))
	}
}

// take returns false if the message is in this worker already. That job gets the new lease.
func (p *poller) take(j *job) (ok bool) {
	j.taken = j.id() + string(j.parked.ContentVersion()) // a user's store may leave Version empty
	p.mu.Lock()
	defer p.mu.Unlock()
	if first := p.taken[j.taken]; first != nil {
		first.lease.Store(j.lease.Load())
		return false
	}
	p.taken[j.taken] = j
	return true
}

// release forgets a job. ahead is how many the worker takes ahead.
func (p *poller) release(j *job, ahead int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.taken, j.taken)

	mayFindMore := !p.caughtUp.Load() || j.parked.Ordered // the next message of its key is free now
	if mayFindMore && len(p.taken) <= p.few+ahead {
		channel.Signal(p.wake)
	}
}

func (p *poller) len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.taken)
}

// rest waits for a reason to look, or for pause. That of an idle worker ends on the beat of the
// process, together with those of the others. rest reports whether it has ended so.
func (p *poller) rest(ctx context.Context, pause time.Duration) (onBeat bool) {
	idle := pause == p.pause && p.caughtUp.Load()
	if idle {
		pause = gather.UntilBeat(pause)
	}

	select {
	case <-time.After(pause):
		p.announced = false
		return idle
	case <-p.timer.C:
		p.announced = false
	case <-p.bell:
		p.announced = true
	case <-p.wake:
	case <-ctx.Done():
	}
	return false
}
