package operate

import (
	"context"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/takeover"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// This file keeps a rewind away from the messages of a program that consumed the subscription
// earlier. They have no claims, so they would take effect again. See package takeover.

func (o *Operator) readTakeover(ctx context.Context, consumer string) (takeover.Record, error) {
	all, _, err := settings.Read(ctx, o.can.Settings)
	return all[consumer].Takeover, err
}

// checkTakeover refuses a rewind to messages that are known to lack claims. It warns if they
// may lack them, or if a restore may have removed their effects too.
func (o *Operator) checkTakeover(ctx context.Context, r *Rewound, saved map[string]string, w RewindOptions) error {
	to := targets(r.Partitions)
	all, _, err := settings.Read(ctx, o.can.Settings)
	if err != nil || len(to) == 0 {
		return err
	}
	record := all[r.Consumer].Takeover
	r.warnOfAcceptedGap(all[r.Consumer].Accepted)

	own, err := takeover.OwnFrom(ctx, w.Broker)
	if err != nil {
		return err
	}

	if len(takeover.Passed(own, saved)) > 0 && len(takeover.Passed(to, saved)) > 0 {
		r.warn("consumer %q doesn't go back as far as its saved positions. If the database lacks the changes of the messages in between, they stay lost: run the command again with earlier positions", r.Consumer)
	}

	// Of the database's border and the broker's, the later one counts.
	passed := takeover.Passed(record.Positions, to)
	certain := len(passed) > 0 && record.Unclaimed && anyBefore(to, saved)
	safe := maps.Clone(to)
	maps.Copy(safe, passed)
	maps.Copy(passed, takeover.Passed(own, safe))

	switch border := words.ShellQuote(takeover.List(passed)); {
	case certain:
		return Refused("consumer %q took its subscription over at %s. Earlier messages have no claims, so they would take effect again: go back to there at most", r.Consumer, border).
			Then(". Nothing was changed; ", Option("apply-again"), " rewinds anyway")
	case len(passed) > 0 && record.Unclaimed && !w.chosen:
		return Refused("another program has gone on from the saved positions of consumer %q, up to %s. Its messages have no claims, so they would take effect again. Name the first message that the database lacks with --to", r.Consumer, border).
			Then(". Nothing was changed; ", Option("apply-again"), " rewinds anyway")
	case len(passed) > 0:
		r.warn("consumer %q may have no claims before %s, because another program has acknowledged or skipped those messages. They take effect again, unless you have imported them or a restore has removed their changes", r.Consumer, border)
		return nil
	case len(record.Positions) == 0 || len(own) > 0:
		return nil
	}

	// This broker can't tell whether the earlier program went on after the consumer's start.
	last, err := o.store.LastApplied(ctx, r.Consumer)
	if err == nil && last.IsZero() {
		r.warn("consumer %q has taken its subscription over, and has no claim yet. If the earlier program has handled these messages, they take effect again", r.Consumer)
	}
	return err
}

// moveTakeoverBack lets workers start at positions before the takeover.
func (o *Operator) moveTakeoverBack(ctx context.Context, consumer string, to map[string]string) error {
	record, err := o.readTakeover(ctx, consumer)
	if err != nil || len(takeover.Passed(record.Positions, to)) == 0 {
		return err
	}
	return settings.Change(ctx, o.can.Settings, consumer, func(s *settings.Settings, _ time.Time) { s.Takeover.MoveBack(to) })
}

// planReturn is PlanRewind for a subscription that has gone back behind the takeover, so that
// workers refuse it. The subscription returns to the saved positions. With ApplyAgain it stays
// where it is, and workers accept that.
func (o *Operator) planReturn(ctx context.Context, c yekbar.ConsumerStatus, record takeover.Record, saved map[string]string, w RewindOptions) (*Plan[Rewound], error) {
	now, err := w.Broker.Positions(ctx)
	if err != nil {
		return nil, err
	}

	r := Rewound{Change: Change{Action: audit.Rewind, Consumer: c.Name}, Partitions: map[string]Move{}, Forward: !w.ApplyAgain}
	r.Outcome = "The consumer goes on where it stopped."
	if w.ApplyAgain {
		r.Outcome = appliesAgain
	}
	for partition, stopped := range takeover.Passed(record.Positions, now) {
		if takeover.IsEarlier(stopped, saved[partition]) {
			stopped = saved[partition]
		}
		move := Move{From: now[partition], To: stopped}
		if w.ApplyAgain {
			move = Move{From: stopped, To: now[partition]}
		}
		r.Partitions[partition] = move
	}

	return &Plan[Rewound]{
		result: r,
		preview: func(_ context.Context, r *Rewound) error {
			r.DryRun = true
			return nil
		},
		apply: func(ctx context.Context, r *Rewound, by yekbar.Actor) error {
			if err := o.checkStopped(ctx, c, w); err != nil {
				return err
			}

			// The reset has erased the broker's own note of the border. A stop there renews it.
			if r.Forward {
				if err := w.Broker.Rewind(ctx, takeover.Passed(record.Positions, now)); err != nil {
					return err
				}
			}
			return o.move(ctx, c.Name, r.Partitions, w, by)
		},
	}, nil
}
