package effect

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
)

// The worker keeps the rate limit, see worker/effect_rate.go. This file starts the pauses.

const (
	// The limits of Config.Rate, in calls a second.
	minRate = 1.0 / (24 * 60 * 60)
	maxRate = 1e6

	// The limits of a pause. If a destination really wants a longer pause, it says so again to
	// the next call.
	minPause = time.Second
	maxPause = 15 * time.Minute

	// maxUntimedPause limits a pause whose length the destination has not named.
	maxUntimedPause = 30 * time.Second
)

// RetryAllAfter is yekbar.RetryAfter for a pause that concerns all calls of the effect. With
// Config.Rate, no worker calls or asks the destination for d: at least a second, and at most
// 15 minutes. Without it, only this call waits. RetryAllAfter(nil, d) is nil.
//
// err still says whether the call may have taken effect. With Config.Rate, an error of
// [NotDone] or of Config.Ask costs no attempt:
//
//	return nil, effect.RetryAllAfter(effect.NotDone(err), time.Minute)
func RetryAllAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryAllError{error: yekbar.RetryAfter(err, d), pause: d}
}

type retryAllError struct {
	error
	pause   time.Duration
	untimed bool // the destination has not said how long
}

func (e *retryAllError) Unwrap() error { return e.error }

// interval is the time between two calls, rounded up to the database's microseconds.
func (c Config) interval() time.Duration {
	return time.Duration(math.Ceil(1e6/c.Rate)) * time.Microsecond
}

// throttled reports whether err pauses all calls, and the failed call is tried again afterwards.
func (p *performer[Tx]) throttled(err error) bool {
	return p.effect.rates != nil && errors.As(err, new(*retryAllError)) && !yekbar.IsPermanent(err)
}

// pauseIfAsked pauses the calls of all workers, if err asks for that. It returns the error for
// the worker.
func (p *performer[Tx]) pauseIfAsked(ctx context.Context, err error) error {
	var asked *retryAllError
	if !errors.As(err, &asked) {
		return err
	}

	// Workers share pauses only with Config.Rate.
	if p.effect.rates == nil {
		if !asked.untimed {
			p.warnings.Saw(p.log, yekbar.Warning{
				Text: "the destination asks all calls to wait, but only the refused ones do",
				Mend: "set effect.Config.Rate",
			})
		}
		return err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	pause := min(max(asked.pause, minPause), maxPause)
	if asked.untimed {
		pause = p.untimedPause.next()
	}
	if err := p.effect.rates.PauseCalls(ctx, p.Name(), pause); err != nil {
		p.log.Warn("the destination's pause could not be stored; calls go on until it asks again", "error", err)
	}

	// A refusal costs no attempt. An unclear call keeps the rules of callFailed.
	if p.throttled(err) && !errors.As(err, new(*callerror.UnclearError)) {
		err = fmt.Errorf("%w; %w", err, callerror.ErrThrottled)
	}

	// This effect waits as long as all others, unless callFailed has set the wait for Config.Ask.
	if ownPause, _ := yekbar.RetryPause(err); ownPause == asked.pause {
		err = yekbar.RetryAfter(err, pause)
	}
	return err
}

// A growingPause is for a destination that doesn't say how long to wait. It grows with the
// time, not with the refusals, because many calls are refused at once.
type growingPause struct {
	mu    sync.Mutex
	first time.Time // of the first refusal since the last answer
}

// next notes a refusal. It returns half the time that the refusals have lasted, within limits.
func (g *growingPause) next() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.first.IsZero() {
		g.first = time.Now()
	}
	return min(max(time.Since(g.first)/2, minPause), maxUntimedPause)
}

func (g *growingPause) reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.first = time.Time{}
}
