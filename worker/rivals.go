package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// rivalsEvery is the pause between two looks of a worker that has started beside a rival.
const rivalsEvery = 30 * time.Second

// A rival is another consumer that reads the same queue. Each would get a part of the messages.
type rival struct {
	yekbar.ConsumerStatus
	life life
	// certain is false if only the names of the subscriptions are equal. An earlier release, older
	// tables and some servers don't tell which broker it is. Nor does a worker that is just starting.
	certain   bool
	cameFirst bool
}

// rivalWatch has the rivals that were no reason to refuse the worker.
type rivalWatch struct {
	atStart  []rival
	warnings warning.Set
}

func (w *Worker) queueHashes() (hashes []string) {
	if s, ok := w.source.(broker.Distinct); ok {
		for _, id := range s.QueueIDs() {
			hashes = append(hashes, shortHash(id))
		}
	}
	slices.Sort(hashes)
	return hashes
}

// readsOneOf reports whether one of the source's queues is among these stored hashes.
func (w *Worker) readsOneOf(queues []string) bool {
	return slices.ContainsFunc(w.queueHashes(), func(own string) bool { return slices.Contains(queues, own) })
}

// checkRivals refuses the worker if a rival runs. It is called before the worker has written
// anything. It is called again after that, so that one of two simultaneous starts sees the other.
func (w *Worker) checkRivals(ctx context.Context) error {
	rivals, registered, err := w.findRivals(ctx)
	if err != nil {
		return err
	}

	for _, r := range rivals {
		stays := r.life == running || r.cameFirst // otherwise it may be refused right now
		if r.certain && stays && w.config.TakesOver == "" {
			return w.yieldTo(ctx, r.Name, registered)
		}
	}

	w.chores.rivals.atStart = rivals
	w.warnOfRivals(rivals)
	return nil
}

// watchRivals is the chore that keeps the warnings about rivals true.
func (w *Worker) watchRivals(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if rivals, _, err := w.findRivals(ctx); err == nil { // after an error it looks again
		w.warnOfRivals(rivals)
	}
}

// warnOfRivals leaves out a rival that may be just starting, until it gives another sign of life.
func (w *Worker) warnOfRivals(rivals []rival) {
	var found []yekbar.Warning
	for _, r := range rivals {
		goesOn := slices.ContainsFunc(w.chores.rivals.atStart, func(then rival) bool {
			return then.Name == r.Name && r.SeenAt.After(then.SeenAt)
		})
		if r.life == running || goesOn {
			found = append(found, yekbar.Warning{
				Text: fmt.Sprintf("consumer %q reads a subscription of the same name. If it is on the same broker, each gets only a part of the messages", r.Name),
				Mend: "stop the newer consumer, and give it a subscription of its own. If the brokers differ, upgrade both programs and run yekbar migrate: then workers can tell most brokers apart",
			})
		}
	}
	w.chores.rivals.warnings.Keep(w.log, found)
}

// findRivals returns the rivals that give signs of life. registered says that the worker's own
// consumer is stored as a reader of the queue.
func (w *Worker) findRivals(ctx context.Context) (rivals []rival, registered bool, err error) {
	queues, own := w.queueHashes(), w.p.Name()
	if _, canShare := w.source.(broker.Distinct); !canShare || w.can.Operator == nil {
		return nil, false, nil
	}
	stored, _, err := settings.Read(ctx, w.can.Settings)
	if err != nil {
		return nil, false, err
	}
	all, err := survey.Consumers(ctx, w.can.Operator)
	if err != nil {
		return nil, false, err
	}

	shares := func(name string) bool { return w.readsOneOf(stored[name].Queues) }
	all = slices.DeleteFunc(all, func(c yekbar.ConsumerStatus) bool {
		unknown := (len(queues) == 0 || len(stored[c.Name].Queues) == 0) && c.Subscription != "" && c.Subscription == w.caps.Subscription
		return slices.Contains(w.claims.names, c.Name) || (!shares(c.Name) && !unknown)
	})
	if len(all) == 0 {
		return nil, false, nil
	}
	for _, c := range append([]yekbar.ConsumerStatus{{Name: own}}, all...) {
		if by, _, err := w.can.Operator.Paused(ctx, c.Name); err != nil || by == settings.Renamed() {
			return nil, false, err // they are two names of one consumer, and register refuses the former one
		}
	}

	signs, err := w.readSigns(ctx)
	if err != nil {
		return nil, false, err
	}
	for _, c := range all {
		order := stored[c.Name].QueuesAt.Compare(stored[own].QueuesAt)
		cameFirst := !shares(own) || order < 0 || (order == 0 && c.Name < own)
		if l := signs.of(c); l >= stirring {
			rivals = append(rivals, rival{ConsumerStatus: c, life: l, certain: shares(c.Name), cameFirst: cameFirst})
		}
	}
	return rivals, shares(own), nil
}

// yieldTo returns the refusal. A consumer that this start has registered gives up its subscription.
func (w *Worker) yieldTo(ctx context.Context, rival string, registered bool) error {
	refusal := fmt.Errorf("consumer %q already reads the subscription %q, and each would get only a part of the messages. If that is this consumer's former name, set worker.Config{FormerNames: []string{%[1]q}}. If both need the messages, give the new consumer a durable, group or queue of its own. A killed worker counts as running for about a minute",
		rival, w.caps.Subscription)
	if _, known := w.remembered.all[w.p.Name()]; known || !registered {
		return refusal
	}
	return errors.Join(refusal, w.giveUpSubscription(ctx))
}

// checkPositionsOrYield is checkPositions. If that finds the work of a rival that has stopped, a
// consumer without claims gives up its subscription too.
func (w *Worker) checkPositionsOrYield(ctx context.Context) error {
	refusal := w.checkPositions(ctx)
	if !errors.As(refusal, new(*yekbar.FormerNameError)) || w.can.Settings == nil {
		return refusal
	}

	hasClaims, err := w.can.Settings.HasClaims(ctx, w.p.Name(), time.Time{})
	if err == nil && !hasClaims {
		err = w.giveUpSubscription(ctx)
	}
	return errors.Join(refusal, err)
}

// giveUpSubscription lets a refused consumer start with another subscription, as its refusal advises.
func (w *Worker) giveUpSubscription(ctx context.Context) error {
	if w.can.Registry == nil {
		return nil
	}
	return w.can.Registry.ConfirmSubscription(ctx, w.p.Name(), "", yekbar.Actor{Name: "yekbar", Reason: "another consumer reads its subscription"})
}
