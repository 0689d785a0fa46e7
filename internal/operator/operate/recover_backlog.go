package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/outbox"
)

const (
	backlogEvery = 500 * time.Millisecond
	// quietLooks is how many looks in a row must find no backlog. One can miss a message
	// that moves from the broker to the outbox, or back.
	quietLooks = 3
	// blindLooks is that number if a broker doesn't show its backlog.
	blindLooks = 10
	// outboxSample is how many messages of the outbox are asked whether they wait for a retry.
	outboxSample = 1000
)

// A drainer is a broker.Source that knows whether all its messages are acknowledged.
type drainer interface {
	Drained(ctx context.Context) (bool, error)
}

// A backlog watches the messages that can still plan a lost effect.
type backlog struct {
	*recoverer
	acknowledged map[string]map[string]string // by consumer: its broker's positions at the first look
	planned      map[string]int64             // by effect: its parked messages at the last look
}

func (x *recoverer) newBacklog() *backlog {
	return &backlog{x, map[string]map[string]string{}, map[string]int64{}}
}

// blind returns the consumers whose brokers don't show their backlog.
func (x *recoverer) blind() (names []string) {
	for _, c := range x.readers {
		if _, ok := c.source.(drainer); !ok {
			names = append(names, c.Name)
		}
	}
	return names
}

// await returns when the backlog is gone. After RecoverOptions.Wait the error is ErrPartly.
func (b *backlog) await(ctx context.Context) error {
	need := quietLooks
	if len(b.blind()) > 0 {
		need = blindLooks
	}
	began, quiet, told := time.Now(), 0, map[string]bool{}
	for {
		left, err := b.look(ctx)
		switch {
		case err != nil:
			return err
		case len(left) == 0:
			quiet++
		case time.Since(began) >= b.Wait:
			return Partly("the recovery is not finished, and the effects stay paused: %s. Run the command again when that is over. If workers refuse to start, stop all of them and run it without --finish. If none of these messages is from before the restore or repeats one, add ",
				strings.Join(left, "; ")).Then(Option("ignore-backlog"))
		default:
			quiet = 0
		}
		if quiet == need {
			return nil
		}
		for _, part := range left {
			if !told[part] && b.Waiting != nil {
				b.Waiting(part)
			}
			told[part] = true
		}
		if !wait.For(ctx, backlogEvery) {
			return ctx.Err()
		}
	}
}

// look describes the backlog. It reads in the order in which a message travels.
func (b *backlog) look(ctx context.Context) (left []string, err error) {
	if waits, err := b.outboxWaits(ctx); err != nil {
		return nil, err
	} else if waits {
		left = append(left, "messages wait in the outbox")
	}
	for _, c := range b.readers {
		if part, err := b.inBroker(ctx, c); err != nil {
			return nil, err
		} else if part != "" {
			left = append(left, words.ShellQuote(c.Name)+" "+part)
		}
	}
	all, err := b.store.Consumers(ctx)
	for _, c := range all {
		if died, err := b.diedMeanwhile(ctx, c); err != nil {
			return nil, err
		} else if died {
			left = append(left, words.ShellQuote(c.Name)+" has messages that died during the recovery (replay or discard them: yekbar dead causes)")
		}
		if part := b.inDatabase(c); part != "" {
			left = append(left, words.ShellQuote(c.Name)+" "+part)
		}
	}
	return left, err
}

// diedMeanwhile reports whether a message has died since the recovery began. It may have
// succeeded before the restore, and then a later replay would repeat its calls.
func (b *backlog) diedMeanwhile(ctx context.Context, c yekbar.ConsumerStatus) (bool, error) {
	if c.Dead == 0 || IsEffect(c) || !slices.ContainsFunc(b.all, IsEffect) {
		return false, nil
	}
	for h, err := range b.survey.Heads(ctx, yekbar.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: c.Name, State: yekbar.StateDead}, NoErrors: true}) {
		if err != nil || !h.At.Before(b.state.Began) {
			return true, err
		}
	}
	return false, nil
}

func (b *backlog) outboxWaits(ctx context.Context) (bool, error) {
	if b.box == nil {
		return false, nil
	}
	stats, err := CountOutbox(ctx, b.box.OutboxQueue(), 1)
	queue, ok := b.box.OutboxQueue().(outbox.SurveyQueue)
	if err != nil || stats.Waiting > 0 || stats.Scheduled == 0 || !ok {
		return stats.Waiting > 0, err
	}
	for row, err := range queue.Heads(ctx, outbox.Filter{State: outbox.Waiting, Limit: outboxSample}) {
		if err != nil || row.Attempts > 0 {
			return true, err
		}
	}
	return false, nil
}

func (b *backlog) inBroker(ctx context.Context, c reader) (string, error) {
	if d, ok := c.source.(drainer); ok {
		if drained, err := d.Drained(ctx); err != nil || !drained {
			if c.Paused {
				return fmt.Sprintf("has messages in its broker, and was paused by %s", words.Safe(c.PausedBy.Name)), err
			}
			return "has messages in its broker", err
		}
	}
	if c.positioner == nil {
		return "", nil
	}
	// A worker saves its positions only if no claim is missing. So this finds a broker that was
	// not rewound, as after a second restore.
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

func (b *backlog) inDatabase(c yekbar.ConsumerStatus) string {
	blind := b.blind()
	switch {
	case slices.Contains(b.state.Marked, c.Name):
		if c.Parked+c.Reasons[yekbar.ReasonUnknown] > 0 {
			return "has calls that are not settled"
		}
	case IsEffect(c):
		before, looked := b.planned[c.Name]
		b.planned[c.Name] = c.Parked
		if looked && c.Parked > before && len(blind) > 0 {
			return "still gets new calls"
		}
	case c.Parked > 0:
		return "has parked messages"
	case !slices.Contains(blind, c.Name) || slices.Contains(b.NoRewind, c.Name):
	case c.Paused:
		return "is paused"
	case c.SeenAt.Before(b.state.Began):
		return "has had no worker since the recovery began"
	}
	return ""
}
