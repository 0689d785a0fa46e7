package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/survey"
)

// A rival is another consumer that reads the same queue. Each would get a part of the messages.

func (w *Worker) queueHashes() (hashes []string) {
	if s, ok := w.source.(broker.Distinct); ok {
		for _, id := range s.QueueIDs() {
			hashes = append(hashes, shortHash(id))
		}
	}
	slices.Sort(hashes)
	return hashes
}

// checkRivals refuses the worker if a rival runs. It is called before the worker has written
// anything. It is called again after that, so that one of two simultaneous starts sees the other.
func (w *Worker) checkRivals(ctx context.Context) error {
	queues := w.queueHashes()
	if _, canShare := w.source.(broker.Distinct); !canShare || w.can.Operator == nil {
		return nil
	}
	stored, _, err := settings.Read(ctx, w.can.Settings)
	if err != nil {
		return err
	}
	all, err := survey.Consumers(ctx, w.can.Operator)
	if err != nil {
		return err
	}
	shares := func(name string) bool {
		return slices.ContainsFunc(stored[name].Queues, func(q string) bool { return slices.Contains(queues, q) })
	}
	all = slices.DeleteFunc(all, func(c yekbar.ConsumerStatus) bool {
		unknown := (len(queues) == 0 || len(stored[c.Name].Queues) == 0) && c.Subscription != "" && c.Subscription == w.caps.Subscription
		return slices.Contains(w.claims.names, c.Name) || !shares(c.Name) && !unknown
	})
	if len(all) == 0 {
		return nil
	}
	for _, c := range append([]yekbar.ConsumerStatus{{Name: w.p.Name()}}, all...) {
		if by, _, err := w.can.Operator.Paused(ctx, c.Name); err != nil || by == settings.Renamed() {
			return err // they are two names of one consumer, and register refuses the former one
		}
	}
	signs, err := w.readSigns(ctx)
	if err != nil {
		return err
	}
	for _, c := range all {
		order := stored[c.Name].QueuesAt.Compare(stored[w.p.Name()].QueuesAt)
		cameFirst := !shares(w.p.Name()) || order < 0 || order == 0 && c.Name < w.p.Name()
		switch l := signs.of(c); {
		case l < stirring || l == stirring && !cameFirst: // that one may be refused right now
		case shares(c.Name) && w.config.TakesOver == "":
			return w.yieldTo(ctx, c.Name, shares(w.p.Name()))
		default: // an earlier release, older tables and some servers don't tell which broker it is
			w.warnings.Saw(w.log, yekbar.Warning{
				Text: fmt.Sprintf("consumer %q reads a subscription of the same name. If it is on the same broker, each gets only a part of the messages", c.Name),
				Mend: "give each consumer a subscription of its own",
			})
		}
	}
	return nil
}

// yieldTo returns the refusal. A consumer that this start has registered gives up its
// subscription, so that it can start with another one.
func (w *Worker) yieldTo(ctx context.Context, rival string, registered bool) error {
	refusal := fmt.Errorf("consumer %q already reads the subscription %q, and each would get only a part of the messages: give each consumer a durable, group or queue of its own. If that is this consumer's former name, set worker.Config{FormerNames: []string{%[1]q}}",
		rival, w.caps.Subscription)
	if _, known := w.remembered.all[w.p.Name()]; known || !registered || w.can.Registry == nil {
		return refusal
	}
	return errors.Join(refusal, w.can.Registry.ConfirmSubscription(ctx, w.p.Name(), "", yekbar.Actor{Name: "yekbar", Reason: "another consumer reads its subscription"}))
}
