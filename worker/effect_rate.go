package worker

import (
	"context"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// An effect with a rate limit needs a turn for each attempt. The backlog stays in the
// database, untouched: the poller leases only the effects whose turns are near. These wait
// before their start is recorded, so they have nothing but a lease, like those taken ahead.

// turnWithin is the least time that a lease leaves for that wait.
const turnWithin = 10 * time.Second

// A rateLimit gives an effect its turns. All workers share them through the database.
type rateLimit struct {
	store    yekbar.RateStore // nil: no limit
	interval time.Duration    // between two turns
	consumer string
	log      *slog.Logger

	paused bool // as last logged; only poll uses it
	idle   bool // at the last look no effect was due, and the worker had none; only poll uses it
}

// check makes sure that the tables can keep the rate limit.
func (l *rateLimit) check(ctx context.Context) (err error) {
	if l.store != nil {
		_, err = l.read(ctx)
	}
	return err
}

// inheritPause gives the effect a pause that its destination has asked of a former name.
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

func (l *rateLimit) read(ctx context.Context) (yekbar.EffectRate, error) {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	return l.store.ReadRate(ctx, l.consumer)
}

// nearTurns lowers limit to the number of effects that can get a turn before the
// poller's next look.
func (l *rateLimit) nearTurns(ctx context.Context, limit int, p *poller) (int, error) {
	if l.store == nil {
		return limit, nil
	}
	if l.idle && !l.paused { // saves a read each second; one effect can wait for its turn here
		return 1, nil
	}
	unserved := p.withoutTurn()
	r, err := l.read(ctx)
	if err != nil {
		return 0, err
	}
	switch paused := r.Pause() > 0; {
	case paused && !l.paused:
		l.log.Warn("the destination has asked for a pause; all effects wait, which costs them no attempt", "again_in", r.Pause())
	case !paused && l.paused:
		l.log.Info("the destination's pause is over")
	}
	l.paused = r.Pause() > 0
	if left := pollPlanned - r.Wait(l.interval); left >= 0 {
		return min(limit, 1+int(left/l.interval)-unserved), nil
	}
	return 0, nil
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

// awaitTurn waits until an effect may begin. It decides about one that may not.
func (w *Worker) awaitTurn(ctx context.Context, j *job) (v jobResult, decided bool) {
	if w.effects.rate.store == nil {
		return jobResult{}, false
	}
	wait, taken, err := w.effects.takeTurn(ctx, j, w.consumer.Timeout())
	var r yekbar.EffectRate
	if taken && wait > 0 {
		w.wait(j, wait)
		if !w.stopped() {
			r, err = w.effects.rate.read(ctx) // a pause may have begun meanwhile
		}
	}
	switch {
	case request.LostConflict(err) && !request.IsOutage(err):
		return jobResult{decision: retryHere(pollMin)}, true
	case err != nil:
		return w.notRecorded(j, "take a turn of the rate limit", err), true
	case !taken:
		// The effect is due again when its lease ends. Putting it back sooner would delete
		// the record of its attempts, which may be another worker's by now.
		return jobResult{decision: acknowledge}, true
	}
	return jobResult{}, r.Pause() > 0 || w.stopped() || w.operatorPause.IsPaused()
}

// takeTurn takes the next turn if it is free now, or if an attempt that begins then ends
// within the job's lease. A lease that is renewed must only last until the turn.
func (e *effects) takeTurn(ctx context.Context, j *job, timeout time.Duration) (wait time.Duration, taken bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	defer j.tookTurn.Store(true)
	within := j.leaseLeft() - timeout
	if e.renewer != nil {
		within = j.leaseLeft() - time.Second
	}
	return e.rate.store.TakeTurn(ctx, e.rate.consumer, e.rate.interval, max(0, within))
}
