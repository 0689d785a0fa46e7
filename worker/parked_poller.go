package worker

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
)

const (
	// pollMin and pollMax limit the pause between two polls for parked messages. The pause doubles
	// while the polls find nothing.
	pollMin = 100 * time.Millisecond
	pollMax = 5 * time.Second

	// pollPlanned is the longest pause for effects and timers. They are all parked by transactions, perhaps
	// in another process.
	pollPlanned = time.Second
)

// A poller knows which parked messages the worker has, and when to poll for more.
type poller struct {
	// The end of a job can start a poll if no more than refillAt parked messages are left in the
	// worker, beside those that it takes ahead.
	refillAt int

	longestPause time.Duration // the longest pause between two polls
	wake         chan struct{} // starts a poll at once
	bell         chan struct{} // does the same, because a commit has planned the effect

	// bellRang is set if the bell has rung since the last pause that ran out. Further effects will
	// probably ring it too, so quick polls would find nothing. Only Worker.poll uses it.
	bellRang bool

	// largest is the size of the largest message in the last poll that has found any, plus 1. It is 0
	// before the first. Only Worker.poll uses it.
	largest int

	// caughtUp is set if the last poll has succeeded, and left no reason to expect more messages.
	caughtUp atomic.Bool

	// rounds counts how often Worker.poll has begun its loop.
	rounds atomic.Int64

	mu sync.Mutex

	// taken has the parked messages in this worker, by ID and version. The ID is not enough: a job
	// may park its message again, and a poll may return that version before the job is released.
	taken map[string]*job
	bytes int // their size together

	due      time.Time   // when the next message that this worker has parked is due
	dueTimer *time.Timer // fires at that time
}

func newPoller(refillAt int) *poller {
	const never = math.MaxInt64
	return &poller{
		refillAt:     refillAt,
		longestPause: pollMax,
		wake:         make(chan struct{}, 1),
		bell:         make(chan struct{}, 1),
		taken:        map[string]*job{},
		dueTimer:     time.NewTimer(never),
	}
}

// awaitNextPoll waits for a reason to poll, or until the pause is over.
//
// The pause of an idle worker ends on the beat of the process: at a moment that all its idle
// workers share, so that one statement can serve them. onBeat reports whether the wait ended so.
func (p *poller) awaitNextPoll(ctx context.Context, pause time.Duration) (onBeat bool) {
	idle := pause == p.longestPause && p.caughtUp.Load()
	if idle {
		pause = gather.UntilBeat(pause)
	}

	select {
	case <-time.After(pause):
		p.bellRang = false
		return idle
	case <-p.dueTimer.C:
		p.bellRang = false
	case <-p.bell:
		p.bellRang = true
	case <-p.wake:
	case <-ctx.Done():
	}
	return false
}

// expect plans a poll for a message that this worker has parked for delay, unless an earlier poll
// is planned.
func (p *poller) expect(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	due := now.Add(max(delay, pollMin))
	nonePlanned := p.due.Before(now)
	if nonePlanned || due.Before(p.due) {
		p.due = due
		p.dueTimer.Reset(due.Sub(now))
	}
}

// noteSizes sets largest, if a poll has found any messages.
func (p *poller) noteSizes(leased []*yekbar.HeldMessage) {
	if len(leased) > 0 {
		p.largest = 0
	}
	for _, h := range leased {
		p.largest = max(p.largest, 1+sizeOf(&h.Message))
	}
}

// add notes that the worker has a parked message. It returns false if another job already has
// the message. That job then gets the new lease.
func (p *poller) add(j *job) (ok bool) {
	j.takenAs = j.id() + string(j.parked.Version)

	p.mu.Lock()
	defer p.mu.Unlock()

	if first := p.taken[j.takenAs]; first != nil {
		first.lease.Store(j.lease.Load())
		return false
	}
	p.taken[j.takenAs] = j
	p.bytes += j.size
	return true
}

// release forgets a job, and may start a poll. ahead is the result of Worker.parkedAhead.
func (p *poller) release(j *job, ahead int) {
	p.mu.Lock()
	defer p.mu.Unlock()

	delete(p.taken, j.takenAs)
	p.bytes -= j.size

	// After an ordered message, the next message of its key may be free to run.
	mayFindMore := !p.caughtUp.Load() || j.parked.Ordered
	if mayFindMore && len(p.taken) <= p.refillAt+ahead {
		channel.Signal(p.wake)
	}
}

// size returns the bytes of the parked messages in the worker.
func (p *poller) size() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

// has reports whether a job of a parked message matches.
func (p *poller) has(matches func(*job) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, j := range p.taken {
		if matches(j) {
			return true
		}
	}
	return false
}

// len returns how many parked messages the worker has.
func (p *poller) len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.taken)
}
