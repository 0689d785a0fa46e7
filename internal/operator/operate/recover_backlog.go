package operate

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// The backlog is what can still plan a lost effect: the messages that wait when the finish
// begins, and those that they cause. Under traffic no queue is ever empty, and nothing tells a
// caused message from a new one. So the finish waits in rounds, each for the messages that are
// there at its start. One round follows a message through one consumer.

const (
	backlogEvery = 250 * time.Millisecond
	// quietRounds is how many rounds in a row must find nothing to end the wait early. One can
	// miss a message that moves from the broker to the outbox.
	quietRounds = 3
	// loopRounds is how many further rounds follow messages that pass a consumer more than once.
	loopRounds = 10
)

// A backlog waits for the messages that can still plan a lost effect.
type backlog struct {
	*recoverer
	began        time.Time
	told         map[string]bool              // what RecoverOptions.Waiting has got
	acknowledged map[string]map[string]string // by consumer: its broker's positions at the first look
	cutAfter     int                          // the number of rounds after which a loop of messages may still go on, or 0
}

func (x *recoverer) newBacklog() *backlog {
	return &backlog{recoverer: x, began: time.Now(), told: map[string]bool{}, acknowledged: map[string]map[string]string{}}
}

// look describes the messages that wait now.
func (b *backlog) look(ctx context.Context) ([]string, error) {
	return b.newRound().look(ctx)
}

// await returns when the backlog is gone. After RecoverOptions.Wait the error is ErrPartly.
func (b *backlog) await(ctx context.Context) error {
	if _, err := b.follow(ctx); err != nil {
		return err
	}

	// Each pass follows the messages through one more broker that doesn't show them.
	for range min(len(b.blind()), blindPasses) {
		if err := b.awaitBlind(ctx); err != nil {
			return err
		}
		if waited, err := b.follow(ctx); err != nil || !waited {
			return err
		}
	}
	return nil
}

// follow waits for enough rounds. It reports whether any has found a message.
func (b *backlog) follow(ctx context.Context) (found bool, err error) {
	for rounds, quiet := 1, 0; quiet < quietRounds; rounds++ {
		waited, err := b.awaitRound(ctx)
		if err != nil {
			return found, err
		}
		quiet++
		if waited {
			found = true
			quiet = 0
		}

		needed, err := b.roundsNeeded(ctx)
		if err != nil {
			return found, err
		}
		if rounds >= needed {
			if rounds > loopRounds && quiet < quietRounds {
				b.cutAfter = rounds
			}
			return found, nil
		}
		if !waited && !wait.For(ctx, 2*backlogEvery) {
			return found, ctx.Err()
		}
	}
	return found, nil
}

// roundsNeeded returns how many steps can lead from a message to a call.
func (b *backlog) roundsNeeded(ctx context.Context) (int, error) {
	all, err := b.store.Consumers(ctx)
	if err != nil || !slices.ContainsFunc(all, IsEffect) {
		return 1, err
	}

	// A handler can send messages with the outbox, or add them to a queue table.
	sends := slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool { return strings.HasPrefix(c.Subscription, "sql ") })
	if b.box != nil && !sends {
		stats, err := CountOutbox(ctx, b.box.OutboxQueue(), 1)
		if err != nil {
			return 0, err
		}
		sends = stats != OutboxStats{}
	}
	if sends {
		return len(b.readers) + loopRounds, nil
	}
	return len(b.readers), nil
}

func (b *backlog) awaitRound(ctx context.Context) (waited bool, err error) {
	for r := b.newRound(); ; waited = true {
		left, err := r.look(ctx)
		if err != nil || len(left) == 0 {
			return waited, err
		}
		if err := b.pause(ctx, left); err != nil {
			return waited, err
		}
	}
}

// pause tells what is left, and waits for the next look.
func (b *backlog) pause(ctx context.Context, left []string) error {
	if len(left) > 0 && time.Since(b.began) >= b.Wait {
		return Partly("the recovery is not finished, and the effects stay paused: %s. Run the command again when that is over. If workers refuse to start, stop all of them and run it without --finish. If none of these messages is from before the restore or repeats one, add ",
			strings.Join(left, "; ")).Then(Option("ignore-backlog"))
	}

	for _, part := range left {
		if !b.told[part] && b.Waiting != nil {
			b.Waiting(part)
		}
		b.told[part] = true
	}
	if !wait.For(ctx, backlogEvery) {
		return ctx.Err()
	}
	return nil
}
