package redisbroker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// dueMargin is how long after its due time a delayed entry is claimed, because the server
// counts in whole milliseconds.
const dueMargin = 2 * time.Millisecond

// A delayedEntry was given back with a delay. Its idle time at the server is set so that its lease
// ends when it is due, also if this process dies.
//
// An idle time can't be negative, so it can hold the entry back for one lease at most. For a longer
// delay, a timer sets the idle time again after each half of a lease.
type delayedEntry struct {
	source  *Source
	id      string
	count   int64 // of deliveries
	trimmed bool
	due     time.Time
	timer   *time.Timer // nil after stop; guarded by source.mu
}

// idleTime returns the idle time, in milliseconds, with which an entry's lease ends after
// rest.
func (s *Source) idleTime(rest time.Duration) int64 {
	return max(s.config.Lease-max(rest, 0), 0).Milliseconds()
}

// giveBack gives an entry back, so that it is delivered again after delay.
func (s *Source) giveBack(ctx context.Context, d *delivery, delay time.Duration) error {
	// A trimmed entry stays unchanged at the server. Only s.trimmedIDs holds it back.
	if !d.trimmed {
		if err := s.setIdle(ctx, s.consumer, d.entry.id, d.count, delay); err != nil {
			return err
		}
	}

	if delay == 0 {
		if d.trimmed {
			s.forgetTrimmed(d.entry.id)
		}
		s.wakeReceive()
		return nil
	}

	delayed := &delayedEntry{source: s, id: d.entry.id, count: d.count, trimmed: d.trimmed, due: time.Now().Add(delay)}

	// Close stops the timers only once, so none may start after Close has begun.
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() == nil {
		s.delays[delayed] = struct{}{}
		delayed.start()
	}
	return nil
}

// setIdle moves an entry to returnedConsumer, with an idle time that ends its lease after rest. It
// returns broker.ErrLost unless the entry is pending with this owner and this count of deliveries.
func (s *Source) setIdle(ctx context.Context, owner, id string, count int64, rest time.Duration) error {
	reply, err := s.script(ctx, returnScript, owner, returnedConsumer, s.idleTime(rest), id, count)
	if err != nil {
		return err
	}

	answers, err := list(reply)
	if err != nil {
		return err
	}
	if len(answers) != 1 {
		return fmt.Errorf("%w: %d answers, want one", errReply, len(answers))
	}

	answer, err := number(answers[0])
	if err != nil {
		return err
	}
	return answerError(answer)
}

// start starts the timer for the next call of fire. The caller holds source.mu.
func (e *delayedEntry) start() {
	next := time.Until(e.due) + dueMargin
	if !e.trimmed {
		next = min(next, e.source.config.Lease/2)
	}

	e.source.timers.Add(1)
	e.timer = time.AfterFunc(max(next, 0), e.fire)
}

// stop ends the timer. The rest of the delay is then at most a lease. The caller holds source.mu.
func (e *delayedEntry) stop() {
	// If the timer has fired already, fire calls Done.
	if e.timer != nil && e.timer.Stop() {
		e.source.timers.Done()
	}
	e.timer = nil
}

// fire sets the idle time again if the entry is not due yet. Otherwise it wakes Receive,
// which claims the entry.
func (e *delayedEntry) fire() {
	s := e.source
	defer s.timers.Done()

	if rest := time.Until(e.due); rest > 0 {
		e.holdBack(rest)
		return
	}

	s.mu.Lock()
	delete(s.delays, e)
	if e.trimmed {
		delete(s.trimmedIDs, e.id)
	}
	s.mu.Unlock()

	s.wakeReceive()
}

// holdBack sets the idle time for the rest of the delay, and starts the timer again.
func (e *delayedEntry) holdBack(rest time.Duration) {
	s := e.source

	// If this fails, the entry may be delivered too early. That does no harm.
	ctx, cancel := context.WithTimeout(s.ctx, s.config.Lease/2)
	_ = s.setIdle(ctx, returnedConsumer, e.id, e.count, rest)
	cancel()

	s.mu.Lock()
	defer s.mu.Unlock()
	if e.timer != nil {
		e.start()
	}
}

// giveBackAll gives back the unsettled deliveries of a source that is being closed.
func (s *Source) giveBackAll(ctx context.Context, unsettled []*delivery) error {
	// With the idle time of a whole lease, other sources can claim the entries at once.
	args := []any{s.consumer, returnedConsumer, s.config.Lease.Milliseconds()}
	withoutEntries := len(args)

	// Lose returns false if the delivery has ended, or if Ack, Nack or Extend is just running.
	for _, d := range unsettled {
		mayGiveBack := d.Lose(broker.ErrLost)
		if mayGiveBack && !d.trimmed {
			args = append(args, d.entry.id, d.count)
		}
	}
	if len(args) == withoutEntries {
		return nil
	}

	_, err := s.script(ctx, returnScript, args...)
	return err
}
