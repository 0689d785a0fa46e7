package recovering

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// A reader is a consumer that gets its messages from a broker.
type reader struct {
	yekbar.ConsumerStatus
	saved         map[string]string // its positions in the database
	source        broker.Source     // nil if the person has named no broker for it
	positioner    broker.Positioner // nil if it is not rewound
	whyNotRewound string
}

// findReaders sets x.readers: it gives each consumer its broker. It refuses to leave out a
// consumer that may need a rewind.
func (x *recoverer) findReaders(ctx context.Context) error {
	consumers, sources, err := x.matchBrokers()
	if err != nil {
		return err
	}
	stored, _, err := x.store.ReadSettings(ctx)
	if err != nil {
		return err
	}

	for _, c := range consumers {
		saved, err := x.store.Positions(ctx, c.Name)
		if err != nil {
			return err
		}

		r := reader{ConsumerStatus: c, saved: saved, source: sources[c.Name]}
		switch {
		case r.source != nil:
			if r.positioner, err = rewindable(ctx, r.source); err != nil {
				return err
			}
			if r.positioner == nil {
				r.whyNotRewound = "its broker keeps no acknowledged messages"
			}
		case slices.Contains(x.options.NoRewind, c.Name):
			r.whyNotRewound = "--no-rewind names it"
		case len(saved) > 0:
			if err := x.refuseUnlessRenamed(ctx, c); err != nil {
				return err
			}
			continue
		case c.Subscription != "":
			r.whyNotRewound = "it has no --broker that can deliver again"
		case stored[c.Name].SQLScope != "":
			r.whyNotRewound = "it claims from SQL, which stores no position"
		default:
			// This consumer reads no broker. It may be an HTTP handler.
			continue
		}
		x.readers = append(x.readers, r)
	}
	return nil
}

// matchBrokers returns the consumers that are neither effects nor timers, and the brokers of the
// options by consumer. It checks the names that the person has given.
func (x *recoverer) matchBrokers() ([]yekbar.ConsumerStatus, map[string]broker.Source, error) {
	hasNoBroker := func(c yekbar.ConsumerStatus) bool { return operate.IsEffect(c) || operate.IsTimer(c) }
	consumers := slices.DeleteFunc(slices.Clone(x.consumers), hasNoBroker)
	sources := map[string]broker.Source{}
	for _, b := range x.options.Brokers {
		name, err := b.consumer(x.consumers)
		if err != nil {
			return nil, nil, err
		}
		if sources[name] != nil || slices.Contains(x.options.NoRewind, name) {
			return nil, nil, operate.Refused("consumer %q is named twice, by --broker or --no-rewind", name)
		}
		sources[name] = b.Source

		// The database doesn't know a consumer that is newer than the backup.
		if !hasConsumer(consumers, name) {
			consumers = append(consumers, yekbar.ConsumerStatus{Name: name})
		}
	}

	for _, name := range x.options.NoRewind {
		if _, err := operate.Named("consumer", name, consumers); err != nil {
			return nil, nil, err
		}
	}
	return consumers, sources, nil
}

// refuseUnlessRenamed is for a consumer that has saved positions, but no broker in the options.
// Only a former name needs no broker: its last worker may have saved a position late.
func (x *recoverer) refuseUnlessRenamed(ctx context.Context, c yekbar.ConsumerStatus) error {
	by, _, err := x.store.Paused(ctx, c.Name)
	if err != nil {
		return err
	}
	if by == settings.Renamed() && c.SeenAt.IsZero() {
		return nil
	}
	return operate.Refused("no --broker is that of consumer %q, which reads %q. Add --broker URL. If the consumer no longer runs, or you rewind it yourself, add --no-rewind %[1]q", c.Name, c.Subscription)
}

// consumer returns the name of the consumer that reads the broker.
func (b Broker) consumer(all []yekbar.ConsumerStatus) (string, error) {
	subscription := b.Source.Capabilities().Subscription

	var names []string
	for _, c := range all {
		if c.Name == b.Consumer && readsAnother(c, subscription) {
			return "", operate.Refused("consumer %q reads %q, but its --broker is %q. If the subscription has changed since the backup, repeat ", c.Name, c.Subscription, subscription).
				Then(operate.Mention("consumers confirm"))
		}
		if settings.SameSubscription(c.Subscription, subscription) {
			names = append(names, c.Name)
		}
	}

	switch {
	case b.Consumer != "":
		return b.Consumer, nil
	case len(names) == 0:
		return "", operate.Refused("no consumer in this database reads %q: is --broker right? If the consumer is newer than the backup, write --broker CONSUMER=URL", subscription)
	case len(names) > 1:
		return "", operate.Refused("the consumers %q all read %q: write --broker CONSUMER=URL", names, subscription)
	}
	return names[0], nil
}

// readsAnother reports whether a consumer is known to read another subscription than the given
// one. An empty subscription is unknown.
func readsAnother(c yekbar.ConsumerStatus, subscription string) bool {
	return c.Subscription != "" && subscription != "" && !settings.SameSubscription(c.Subscription, subscription)
}

// rewindable returns nil if the broker can't deliver again.
func rewindable(ctx context.Context, s any) (broker.Positioner, error) {
	can := abilities.OfSource(s)
	if can.HistoryKeeper != nil {
		if keeps, err := can.HistoryKeeper.KeepsAcknowledged(ctx); err != nil || !keeps {
			return nil, err
		}
	}
	return can.Positioner, nil
}

func hasConsumer(all []yekbar.ConsumerStatus, name string) bool {
	return slices.ContainsFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == name })
}
