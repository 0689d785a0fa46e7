package operate

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/takeover"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A RecoverBroker is the subscription that the workers of a consumer read.
type RecoverBroker struct {
	// Consumer may be "" if exactly one consumer has registered the subscription.
	Consumer string
	Source   broker.Source
}

// A keeper is a broker.Positioner that can be rewound only with some settings.
type keeper interface {
	KeepsAcknowledged(ctx context.Context) (bool, error)
}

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
	stored, _, err := settings.Read(ctx, x.can.Settings)
	if err != nil {
		return err
	}

	for _, c := range consumers {
		saved, err := x.savedPositions(ctx, c.Name)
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

// matchBrokers returns the consumers that are no effects, and the brokers of the options by
// consumer. It checks the names that the person has given.
func (x *recoverer) matchBrokers() ([]yekbar.ConsumerStatus, map[string]broker.Source, error) {
	consumers := slices.DeleteFunc(slices.Clone(x.consumers), IsEffect)
	sources := map[string]broker.Source{}
	for _, b := range x.options.Brokers {
		name, err := b.consumer(x.consumers)
		if err != nil {
			return nil, nil, err
		}
		if sources[name] != nil || slices.Contains(x.options.NoRewind, name) {
			return nil, nil, Refused("consumer %q is named twice, by --broker or --no-rewind", name)
		}
		sources[name] = b.Source

		// The database doesn't know a consumer that is newer than the backup.
		if !hasConsumer(consumers, name) {
			consumers = append(consumers, yekbar.ConsumerStatus{Name: name})
		}
	}

	for _, name := range x.options.NoRewind {
		if _, err := named("consumer", name, consumers); err != nil {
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
	return Refused("no --broker is that of consumer %q, which reads %q. Add --broker URL. If the consumer no longer runs, or you rewind it yourself, add --no-rewind %[1]q", c.Name, c.Subscription)
}

// consumer returns the name of the consumer that reads the broker.
func (b RecoverBroker) consumer(all []yekbar.ConsumerStatus) (string, error) {
	subscription := b.Source.Capabilities().Subscription

	var names []string
	for _, c := range all {
		if c.Name == b.Consumer && readsAnother(c, subscription) {
			return "", Refused("consumer %q reads %q, but its --broker is %q. If the subscription has changed since the backup, repeat ", c.Name, c.Subscription, subscription).
				Then(Mention("consumers confirm"))
		}
		if c.Subscription == subscription {
			names = append(names, c.Name)
		}
	}

	switch {
	case b.Consumer != "":
		return b.Consumer, nil
	case len(names) == 0:
		return "", Refused("no consumer in this database reads %q: is --broker right? If the consumer is newer than the backup, write --broker CONSUMER=URL", subscription)
	case len(names) > 1:
		return "", Refused("the consumers %q all read %q: write --broker CONSUMER=URL", names, subscription)
	}
	return names[0], nil
}

// readsAnother reports whether a consumer is known to read another subscription than the given
// one. An empty subscription is unknown.
func readsAnother(c yekbar.ConsumerStatus, subscription string) bool {
	return c.Subscription != "" && subscription != "" && c.Subscription != subscription
}

// rewindable returns nil if the broker can't deliver again.
func rewindable(ctx context.Context, s any) (broker.Positioner, error) {
	if k, ok := s.(keeper); ok {
		if keeps, err := k.KeepsAcknowledged(ctx); err != nil || !keeps {
			return nil, err
		}
	}
	p, _ := s.(broker.Positioner)
	return p, nil
}

// planRewinds returns a rewind for each consumer whose broker may be ahead of the database.
func (x *recoverer) planRewinds(ctx context.Context) (rewinds []*rewind, err error) {
	for _, name := range sortedKeys(x.options.To) {
		canRewind := slices.ContainsFunc(x.readers, func(c reader) bool {
			return c.Name == name && c.positioner != nil
		})
		if !canRewind {
			return nil, Refused("--to names %q, but no such consumer has a --broker that can deliver again", name)
		}
	}

	for _, c := range x.readers {
		if c.positioner == nil {
			continue
		}
		to, err := x.rewindTarget(ctx, c)
		if err != nil {
			return nil, err
		}

		// A rewind need not look for running workers: checkAllStopped does that for all of them.
		options := RewindOptions{Broker: c.positioner, WorkersStopped: true, ApplyAgain: x.options.ApplyAgain}
		w := &rewind{
			Operator: x.Operator,
			options:  options,
			consumer: c.ConsumerStatus,
			saved:    c.saved,
			to:       to,
			byPerson: len(x.options.To[c.Name]) > 0,
		}
		if err := w.prepare(ctx, x.consumers); err != nil {
			return nil, err
		}
		if !w.result.changesNothing() {
			rewinds = append(rewinds, w)
		}
	}
	return rewinds, nil
}

// rewindTarget returns the positions to which a consumer goes back.
func (x *recoverer) rewindTarget(ctx context.Context, c reader) (map[string]string, error) {
	current, err := c.positioner.Positions(ctx)
	if err != nil {
		return nil, err
	}

	// The saved positions are the default. A partition is left out if the broker has no position
	// for it, as for an empty queue table, or for a topic that the consumer no longer reads.
	to := map[string]string{}
	for partition, position := range c.saved {
		if current[partition] != "" {
			to[partition] = position
		}
	}

	// A person may choose an earlier position. A later position counts only if all messages that
	// it skips are those of another program.
	ownFrom, err := takeover.OwnFrom(ctx, c.positioner)
	if err != nil {
		return nil, err
	}
	for partition, position := range x.options.To[c.Name] {
		later, err := isAhead(position, to[partition])
		if err != nil {
			return nil, err
		}
		skipsOnlyForeign := ownFrom[partition] != "" && !takeover.IsEarlier(ownFrom[partition], position)
		if !later || skipsOnlyForeign {
			to[partition] = position
		}
	}

	// The other partitions stay where they are. They may still need a rewind: see movesInPlace.
	if err := c.checkUnsaved(ctx, current, ownFrom, to); err != nil {
		return nil, err
	}
	for partition, position := range current {
		if isNumeric(position) && to[partition] == "" {
			to[partition] = position
		}
	}
	return to, nil
}

// checkUnsaved refuses if messages are acknowledged in a partition that has no target. The
// partition's beginning is no safe guess: another program may have applied the first messages.
// ownFrom says where the consumer began, if the broker knows that.
func (c reader) checkUnsaved(ctx context.Context, current, ownFrom, to map[string]string) error {
	// The broker lists acknowledged messages back to the positions in from. So only the
	// partitions that are missing there are searched to their beginning.
	from := maps.Clone(current)
	var suggested []string
	for _, partition := range sortedKeys(current) {
		if isNumeric(current[partition]) && to[partition] == "" {
			first := cmp.Or(ownFrom[partition], zeroLike(current[partition]))
			suggested = append(suggested, partition+"="+first)
			delete(from, partition)
		}
	}
	if len(suggested) == 0 {
		return nil
	}

	// One message is enough, but a broker searches further if the limit is larger.
	const limit = 1000
	for _, err := range c.positioner.Acknowledged(ctx, from, limit) {
		if err != nil {
			return err
		}
		return Refused("consumer %q has acknowledged messages, but the backup has no position for them. If no other program, and no consumer of another name, has handled the messages from these positions on, add: --to %s --apply-again. Otherwise name the positions where this consumer began",
			c.Name, words.ShellQuote(c.Name+":"+strings.Join(suggested, ";")))
	}
	return nil
}
