package worker

import (
	"context"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// An effect with a rate limit needs a turn for each attempt. Here a turn is a moment at which one
// call may begin. It has nothing to do with the turns at the database pool.
//
// The backlog stays in the database, untouched: the poller leases only as many effects as will soon
// get a turn. They wait for it before their start is recorded. So they have nothing but a lease,
// like the effects that are taken ahead.

// turnWithin is the least time that a lease leaves an effect to wait for its turn.
const turnWithin = 10 * time.Second

// A rateLimit gives an effect its turns. All workers share them through the database.
type rateLimit struct {
	store    storage.Backend // nil: no limit
	interval time.Duration   // between two turns
	consumer string
	log      *slog.Logger

	// Only the poller's goroutine uses these.
	paused bool // the last poll found a pause that the destination has asked for
	idle   bool // at the last poll no effect was due, and the worker had none
}

// check makes sure that the tables can keep the rate limit.
func (l *rateLimit) check(ctx context.Context) error {
	if l.store == nil {
		return nil
	}
	_, err := l.read(ctx)
	return err
}

// inheritPause continues a pause that the destination has asked for while the effect had one of its
// former names.
func (l *rateLimit) inheritPause(ctx context.Context, formerNames []string) error {
	if l.store == nil {
		return nil
	}

	for _, name := range formerNames {
		former, err := l.store.ReadRate(ctx, name)
		if err == nil && former.Pause() > 0 {
			err = l.store.PauseCalls(ctx, l.consumer, former.Pause())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *rateLimit) read(ctx context.Context) (storage.EffectRate, error) {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	return l.store.ReadRate(ctx, l.consumer)
}

// nearTurns lowers limit to the number of further effects that can get a turn before the next poll.
// The result may be negative.
func (l *rateLimit) nearTurns(ctx context.Context, limit int, p *poller) (int, error) {
	if l.store == nil {
		return limit, nil
	}

	// An idle worker saves a read each second. A single effect can wait for its turn in the worker.
	if l.idle && !l.paused {
		return 1, nil
	}

	alreadyWaiting := p.withoutTurn()
	rate, err := l.read(ctx)
	if err != nil {
		return 0, err
	}
	l.notePause(rate.Pause())

	untilFirstTurn := rate.Wait(l.interval)
	if untilFirstTurn > pollPlanned {
		return 0, nil
	}
	turns := 1 + int((pollPlanned-untilFirstTurn)/l.interval)
	return min(limit, turns-alreadyWaiting), nil
}

// notePause logs the beginning and the end of a pause that the destination has asked for.
func (l *rateLimit) notePause(left time.Duration) {
	paused := left > 0
	switch {
	case paused && !l.paused:
		l.log.Warn("the destination has asked for a pause; all effects wait, which costs them no attempt", "again_in", left)
	case !paused && l.paused:
		l.log.Info("the destination's pause is over")
	}
	l.paused = paused
}

// withoutTurn returns how many effects in the worker have not taken their first turn yet.
func (p *poller) withoutTurn() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, j := range p.taken {
		if !j.tookTurn.Load() {
			n++
		}
	}
	return n
}

// awaitRateLimit waits until the rate limit lets an effect begin. decided says that the effect must not
// begin now.
func (w *Worker) awaitRateLimit(ctx context.Context, j *job) (result jobResult, decided bool) {
	if w.effects.rate.store == nil {
		return jobResult{}, false
	}

	untilTurn, taken, err := w.effects.takeTurn(ctx, j, w.consumer.Timeout())

	// The destination may ask for a pause during the wait, so the rate is read again afterwards.
	var rate storage.EffectRate
	if taken && untilTurn > 0 {
		w.wait(j, untilTurn)
		if !w.stopped() {
			rate, err = w.effects.rate.read(ctx)
		}
	}

	if request.LostConflict(err) && !request.IsOutage(err) {
		return jobResult{decision: retryHere(pollMin)}, true
	}
	if err != nil {
		return w.notRecorded(j, "take a turn of the rate limit", err), true
	}

	// If no turn is free in time, the worker lets go of the effect. It is due again when its lease
	// ends. Putting it back sooner would delete the record of its attempts, which may be another
	// worker's by now.
	if !taken {
		return jobResult{decision: acknowledge}, true
	}

	mustWait := rate.Pause() > 0 || w.stopped() || w.operatorPause.IsPaused()
	if mustWait {
		return backToQueue, true
	}
	return jobResult{}, false
}

// takeTurn takes the next turn if it is free now, or comes soon enough for the job's lease. timeout
// is the longest time that the attempt may take.
func (e *effects) takeTurn(ctx context.Context, j *job, timeout time.Duration) (untilTurn time.Duration, taken bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	defer j.tookTurn.Store(true)

	// The attempt must end within the lease. A lease that is renewed need only last until the turn.
	longestWait := j.leaseLeft() - timeout
	if e.renewer != nil {
		longestWait = j.leaseLeft() - time.Second
	}
	return e.rate.store.TakeTurn(ctx, e.rate.consumer, e.rate.interval, max(0, longestWait))
}
