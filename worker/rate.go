package worker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// An effect with a rate limit needs a turn for each attempt. The backlog stays in the
// database, untouched: the poller leases only the effects whose turns are near. These wait
// before their start is recorded, so they have nothing but a lease, like those taken ahead.

// turnWithin is the least time that a lease leaves for that wait.
const turnWithin = 10 * time.Second

type rateLimit struct {
	store    yekbar.RateStore // nil: no limit
	interval time.Duration
	paused   bool // as last logged; only poll uses it
	idle     bool // at the last look no effect was due, and the worker had none; only poll uses it
}

// checkRate makes sure that the tables can keep the rate limit.
func (w *Worker) checkRate(ctx context.Context) (err error) {
	if w.rate.store != nil {
		_, err = w.readRate(ctx)
	}
	return err
}

func (w *Worker) readRate(ctx context.Context) (yekbar.EffectRate, error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	return w.rate.store.ReadRate(ctx, w.p.Name())
}

// nearTurns lowers limit to the number of effects that can get a turn before the
// poller's next look.
func (w *Worker) nearTurns(ctx context.Context, limit int) (int, error) {
	if w.rate.store == nil {
		return limit, nil
	}
	if w.rate.idle && !w.rate.paused { // saves a read each second; one effect can wait for its turn here
		return 1, nil
	}
	unserved := w.poller.withoutTurn()
	r, err := w.readRate(ctx)
	if err != nil {
		return 0, err
	}
	switch paused := r.Pause() > 0; {
	case paused && !w.rate.paused:
		w.log.Warn("the destination has asked for a pause; all effects wait, which costs them no attempt", "again_in", r.Pause())
	case !paused && w.rate.paused:
		w.log.Info("the destination's pause is over")
	}
	w.rate.paused = r.Pause() > 0
	if left := pollPlanned - r.Wait(w.rate.interval); left >= 0 {
		return min(limit, 1+int(left/w.rate.interval)-unserved), nil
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
func (w *Worker) awaitTurn(ctx context.Context, j *job) (v verdict, decided bool) {
	if w.rate.store == nil {
		return verdict{}, false
	}
	wait, taken, err := w.takeTurn(ctx, j)
	var r yekbar.EffectRate
	if taken && wait > 0 {
		if w.wait(j, wait); !w.stopped() {
			r, err = w.readRate(ctx) // a pause may have begun meanwhile
		}
	}
	switch {
	case lostConflict(err) && !outage(err):
		return verdict{decision: retryHere(pollMin)}, true
	case err != nil:
		return w.notRecorded(j, "take a turn of the rate limit", err), true
	case !taken:
		// The effect is due again when its lease ends. Putting it back sooner would delete
		// the record of its attempts, which may be another worker's by now.
		return verdict{decision: acknowledge}, true
	}
	return verdict{}, r.Pause() > 0 || w.stopped() || w.paused.now()
}

// takeTurn takes the next turn if it is free now, or if an attempt that begins then ends
// within the job's lease. A lease that is renewed must only last until the turn.
func (w *Worker) takeTurn(ctx context.Context, j *job) (wait time.Duration, taken bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	defer j.tookTurn.Store(true)
	within := j.leaseLeft() - w.p.Timeout()
	if w.renewing != nil {
		within = j.leaseLeft() - time.Second
	}
	return w.rate.store.TakeTurn(ctx, w.p.Name(), w.rate.interval, max(0, within))
}
