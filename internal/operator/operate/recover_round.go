package operate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/outbox"
)

// outboxSample is how many messages of the outbox are asked whether they wait for a retry.
const outboxSample = 1000

// A drainer is a broker.Source that knows whether all its messages are acknowledged.
type drainer interface {
	Drained(ctx context.Context) (bool, error)
}

// A backlogger is a broker.Source that can wait for the messages which it has now.
type backlogger interface {
	Backlog(ctx context.Context) (done func(context.Context) (bool, error), err error)
}

// A round waits in the order in which a message travels: for the outbox, the brokers, and the
// parked messages. It notes the end of each place when the places before it are done.
type round struct {
	*backlog
	outboxEnd  time.Time
	brokerEnds map[string]func(context.Context) (bool, error) // by consumer
	heldBefore int64                                          // a position of held messages; 0: not noted yet
}

func (b *backlog) newRound() *round {
	return &round{backlog: b, brokerEnds: map[string]func(context.Context) (bool, error){}}
}

// look describes what is left, in all places. It forgets the ends that it has noted too early.
func (r *round) look(ctx context.Context) (left []string, err error) {
	outboxWaits, err := r.outboxWaits(ctx)
	if err != nil {
		return nil, err
	}
	if outboxWaits {
		left = append(left, "messages wait in the outbox")
		defer clear(r.brokerEnds)
	}

	for _, c := range r.readers {
		if part, err := r.inBroker(ctx, c); err != nil {
			return nil, err
		} else if part != "" {
			left = append(left, words.ShellQuote(c.Name)+" "+part)
		}
	}

	if r.heldBefore == 0 {
		newest, err := r.newestHeld(ctx, yekbar.HeldFilter{})
		if err != nil {
			return nil, err
		}
		r.heldBefore = newest + 1
	}
	if len(left) > 0 {
		defer func() { r.heldBefore = 0 }()
	}
	all, err := r.store.Consumers(ctx)
	for _, c := range all {
		if part, err := r.inDatabase(ctx, c); err != nil {
			return nil, err
		} else if part != "" {
			left = append(left, words.ShellQuote(c.Name)+" "+part)
		}
	}
	return left, err
}

// outboxWaits reports whether a message that was due at the first look is not published yet.
func (r *round) outboxWaits(ctx context.Context) (bool, error) {
	if r.box == nil {
		return false, nil
	}
	now, err := r.Now(ctx)
	if err != nil {
		return false, err
	}
	r.outboxEnd = cmp.Or(r.outboxEnd, now)

	stats, err := CountOutbox(ctx, r.box.OutboxQueue(), 1)
	if err != nil || stats.Waiting+stats.Scheduled == 0 {
		return false, err
	}
	if stats.Waiting > 0 && time.Duration(stats.Oldest) >= now.Sub(r.outboxEnd) {
		return true, nil
	}

	// After a failed attempt, a message is due later.
	queue, ok := r.box.OutboxQueue().(outbox.SurveyQueue)
	if !ok {
		return stats.Waiting > 0, nil
	}
	for row, err := range queue.Heads(ctx, outbox.Filter{State: outbox.Waiting, Limit: outboxSample}) {
		if err != nil || (!row.AddedAt.After(r.outboxEnd) && (row.Attempts > 0 || !row.Due.After(r.outboxEnd))) {
			return true, err
		}
	}
	return false, nil
}

func (r *round) inBroker(ctx context.Context, c reader) (_ string, err error) {
	if source, ok := c.source.(backlogger); ok {
		if r.brokerEnds[c.Name] == nil {
			if r.brokerEnds[c.Name], err = source.Backlog(ctx); err != nil {
				return "", err
			}
		}
		if done, err := r.brokerEnds[c.Name](ctx); err != nil || !done {
			if c.Paused {
				return fmt.Sprintf("has messages in its broker, and was paused by %s", words.Safe(c.PausedBy.Name)), err
			}
			return "has messages in its broker", err
		}
	}
	return r.unsaved(ctx, c)
}

// unsaved finds a broker that was not rewound, as after a second restore: a worker saves its
// positions only if no claim is missing.
func (b *backlog) unsaved(ctx context.Context, c reader) (string, error) {
	if c.positioner == nil {
		return "", nil
	}
	now, err := c.positioner.Positions(ctx)
	if err != nil {
		return "", err
	}
	if b.acknowledged[c.Name] == nil {
		b.acknowledged[c.Name] = now
	}
	saved, err := b.savedPositions(ctx, c.Name)
	for partition, first := range b.acknowledged[c.Name] {
		if isUnsaved(first, saved[partition]) && isUnsaved(now[partition], saved[partition]) {
			// A late write may have replaced it. An idle worker doesn't save it again, which could hide a restore.
			return "has not saved its broker's position yet (if that lasts, restart one of its workers)", err
		}
	}
	return "", err
}

// isUnsaved reports whether a broker's position is after the saved one, which may be "".
func isUnsaved(position, saved string) bool {
	n, numeric := parsePosition(position)
	m, _ := parsePosition(saved)
	return numeric && slices.Compare(n, m) > 0
}

func (r *round) inDatabase(ctx context.Context, c yekbar.ConsumerStatus) (string, error) {
	marked := slices.Contains(r.state.Marked, c.Name)
	if IsEffect(c) && !marked {
		return "", nil
	}
	if c.Parked+c.Dead == 0 {
		return r.whyBlindStands(c), nil
	}

	// A message can die, or be replayed, between two reads. So the parked ones are read twice.
	parked, err := r.holds(ctx, yekbar.HeldFilter{Consumer: c.Name, State: yekbar.StateParked})
	if err != nil {
		return "", err
	}
	dead, err := r.needsPerson(ctx, c.Name, marked)
	if err == nil && !parked {
		parked, err = r.holds(ctx, yekbar.HeldFilter{Consumer: c.Name, State: yekbar.StateParked})
	}

	switch {
	case marked && (parked || dead):
		return "has calls that are not settled", err
	case dead:
		return "has messages that died during the recovery (replay or discard them: yekbar dead causes)", err
	case parked:
		return "has parked messages", err
	}
	return r.whyBlindStands(c), err
}

// needsPerson reports whether a marked effect has an unknown call, or whether a consumer's message
// has died since the recovery began. That message may have succeeded before the restore, and then
// a later replay would repeat its calls.
func (r *round) needsPerson(ctx context.Context, name string, marked bool) (bool, error) {
	if marked {
		return r.holds(ctx, yekbar.HeldFilter{Consumer: name, State: yekbar.StateDead, Reason: yekbar.ReasonUnknown})
	}
	if !slices.ContainsFunc(r.all, IsEffect) {
		return false, nil
	}

	dead := yekbar.HeldFilter{Consumer: name, State: yekbar.StateDead, After: r.heldBefore}
	for h, err := range r.survey.Heads(ctx, yekbar.HeadFilter{HeldFilter: dead, NoErrors: true}) {
		if err != nil || !h.At.Before(r.state.Began) {
			return true, err
		}
	}
	return false, nil
}

// holds reports whether such a message is among those that the round waits for. A held message
// keeps its position, and the lists begin with the newest.
func (r *round) holds(ctx context.Context, f yekbar.HeldFilter) (bool, error) {
	f.After = r.heldBefore
	position, err := r.newestHeld(ctx, f)
	return position > 0, err
}

// newestHeld returns the position of the newest such message, or 0.
func (o *Operator) newestHeld(ctx context.Context, f yekbar.HeldFilter) (int64, error) {
	f.Limit = 1
	for h, err := range o.survey.Heads(ctx, yekbar.HeadFilter{HeldFilter: f, NoErrors: true}) {
		if err != nil {
			return 0, err
		}
		return h.Position, nil
	}
	return 0, nil
}
