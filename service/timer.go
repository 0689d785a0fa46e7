package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/timers"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/worker"
)

// A Timer calls a handler after a delay, unless it is moved or cancelled first. It has one timer for
// each key, such as the ID of a session. Make it with [Service.Timer]. It is safe for concurrent use.
type Timer[Tx any] struct {
	name   string
	timers *timers.Timer[Tx]
}

// Timer adds a kind of timer to the service. When a timer is due, Run calls h in a transaction, in
// any of the service's processes. The change of h takes effect once, and h is tried again if it
// fails. In its message, OrderingKey is the timer's key, and Time is when it was due.
//
// A timer that a consumer's handler has set waits for that consumer, because a message that would
// move or cancel it may still be on its way. It fires when the consumer has handled all that had
// arrived by its due time. So it waits through a pause, an outage and a backlog. It also waits for
// the consumer's parked messages that have its key, the ordering key of the message that has set it,
// or no ordering key. A timer that no consumer has set, but for example an HTTP handler, waits in the
// same way for all consumers of the service that fires it.
//
// The timers are stored under name, so keep it from release to release. A [yekbar.Config] and a
// [worker.Config] are optional, for settings such as Timeout, Concurrency and MaxAttempts.
func (s *Service[Tx]) Timer(name string, h yekbar.Handler[Tx], options ...ConsumeOption) *Timer[Tx] {
	c, w := s.consumeConfigs(fmt.Sprintf("timer %q", name), options)
	s.reserve(name, "a timer", exclusiveName)
	s.share(&c.Observer, &c.Logger, &w.Release)
	s.share(&w.Observer, &w.Logger, &w.Release)
	w.ScalesToZero = w.ScalesToZero || s.config.ScalesToZero

	t, err := timers.New(name, s.store, h, c, s.consumers)
	if err = errors.Join(err, checkTimerWorker(w), w.Validate()); err != nil {
		s.Check(fmt.Errorf("yekbar/service: timer %q: %w", name, err))
		return nil
	}

	w.Order = worker.Unordered
	firing, err := worker.New(t.Source(), t.Processor(), w)
	s.addWorker(firings, firing, err)
	return &Timer[Tx]{name, t}
}

func checkTimerWorker(w worker.Config) error {
	var problems []error
	if len(w.FormerNames) > 0 {
		problems = append(problems, errors.New("a timer can't have worker.Config.FormerNames, because during the rollout a Cancel would miss the timers of the other name: "+
			"keep the former timer until its last one has fired, and cancel it wherever you set or cancel the new one"))
	}
	if w.Order == worker.ByKey || w.Order == worker.Strict {
		problems = append(problems, errors.New("timers fire when they are due, and have no order: remove worker.Config.Order"))
	}
	return errors.Join(problems...)
}

// Set makes the timer of a key due after delay, if tx commits. tx is a handler's transaction or one
// of your own. The handler of the timer gets payload, which may be nil. A delay below zero counts as zero.
//
// If the key has a timer already, Set replaces it with its time and its payload, even if it is a dead
// letter. The former timer then doesn't fire. If that timer is just firing, Set waits for its end,
// and the key fires again. A timer's handler may set its own key, to repeat.
//
// In a handler, pass its ctx, which says whom the timer must wait for. Call Set before you change
// rows that the timer's handler changes too. Otherwise the two can deadlock, which costs one of them
// a retry.
//
// The key is a text that is not blank, in UTF-8. Commands show it as the timer's message ID. With
// pgxstore, Set travels with the transaction's next statement or with COMMIT, which then returns its error.
func (t *Timer[Tx]) Set(ctx context.Context, tx Tx, key string, delay time.Duration, payload []byte) error {
	return t.failed("set", key, t.timers.Set(ctx, tx, key, delay, yekbar.Message{Payload: payload}))
}

// SetJSON is [Timer.Set] with v as JSON. [yekbar.JSON] decodes it for the timer's handler.
func (t *Timer[Tx]) SetJSON(ctx context.Context, tx Tx, key string, delay time.Duration, v any) error {
	var content yekbar.Message
	err := content.SetJSON(v)
	if err == nil {
		err = t.timers.Set(ctx, tx, key, delay, content)
	}
	return t.failed("set", key, err)
}

// Cancel deletes the timer of a key, if tx commits. That includes a timer that waits for a retry, or
// is a dead letter. It is no error if the key has no timer. If the timer is just firing, Cancel waits
// for its end, and comes too late if that succeeds. So let your own rows show whether it has fired.
func (t *Timer[Tx]) Cancel(ctx context.Context, tx Tx, key string) error {
	return t.failed("cancelled", key, t.timers.Cancel(ctx, tx, key))
}

func (t *Timer[Tx]) failed(what, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("yekbar/service: timer %q: key %s is not %s: %w", t.name, plain.Quote(key), what, err)
}
