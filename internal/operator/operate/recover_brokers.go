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
	saved      map[string]string // its positions in the database
	source     broker.Source     // nil: none was named
	positioner broker.Positioner // nil: it is not rewound
	whyNot     string
}

// findReaders gives each consumer its broker. It refuses to leave one out that may need a
// rewind.
func (x *recoverer) findReaders(ctx context.Context) error {
	all := slices.DeleteFunc(slices.Clone(x.all), IsEffect)
	sources := map[string]broker.Source{}
	for _, b := range x.Brokers {
		name, err := b.consumer(x.all)
		if err != nil {
			return err
		}
		if sources[name] != nil || slices.Contains(x.NoRewind, name) {
			return Refused("consumer %q is named twice, by --broker or --no-rewind", name)
		}
		sources[name] = b.Source
		if _, err := named("consumer", name, all); err != nil { // it is newer than the backup
			all = append(all, yekbar.ConsumerStatus{Name: name})
		}
	}
	for _, name := range x.NoRewind {
		if _, err := named("consumer", name, all); err != nil {
			return err
		}
	}
	stored, _, err := settings.Read(ctx, x.can.Settings)
	if err != nil {
		return err
	}
	for _, c := range all {
		saved, err := x.savedPositions(ctx, c.Name)
		if err != nil {
			return err
		}
		r := reader{ConsumerStatus: c, saved: saved, source: sources[c.Name]}
		switch {
		case r.source != nil:
			r.whyNot = "its broker keeps no acknowledged messages"
			if r.positioner, err = rewindable(ctx, r.source); err != nil {
				return err
			}
		case slices.Contains(x.NoRewind, c.Name):
			r.whyNot = "--no-rewind names it"
		case len(saved) > 0:
			by, _, err := x.store.Paused(ctx, c.Name)
			if err != nil {
				return err
			}
			if by == settings.Renamed() && c.SeenAt.IsZero() { // a former name, whose last worker has stored a position late
				continue
			}
			return Refused("no --broker is that of consumer %q, which reads %q. Add --broker URL. If the consumer no longer runs, or you rewind it yourself, add --no-rewind %[1]q", c.Name, c.Subscription)
		case c.Subscription == "" && stored[c.Name].SQLScope != "":
			r.whyNot = "it claims from SQL, which stores no position"
		case c.Subscription == "": // such as an HTTP handler
			continue
		default:
			r.whyNot = "it has no --broker that can deliver again"
		}
		x.readers = append(x.readers, r)
	}
	return nil
}

// consumer returns the name of the consumer that reads the broker.
func (b RecoverBroker) consumer(all []yekbar.ConsumerStatus) (string, error) {
	subscription := b.Source.Capabilities().Subscription
	var names []string
	for _, c := range all {
		switch {
		case c.Subscription == subscription:
			names = append(names, c.Name)
		case c.Name == b.Consumer && c.Subscription != "" && subscription != "":
			return "", Refused("consumer %q reads %q, but its --broker is %q. If the subscription has changed since the backup, repeat ", c.Name, c.Subscription, subscription).Then(Mention("consumers confirm"))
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

// planRewinds returns a plan for each consumer whose broker may be ahead of the database.
func (x *recoverer) planRewinds(ctx context.Context) (plans []*Plan[Rewound], err error) {
	for _, name := range sortedKeys(x.To) {
		if !slices.ContainsFunc(x.readers, func(c reader) bool { return c.Name == name && c.positioner != nil }) {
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
		p, err := x.planRewind(ctx, c.ConsumerStatus, x.all, c.saved, to, RewindOptions{Broker: c.positioner, WorkersStopped: true, ApplyAgain: x.ApplyAgain, chosen: len(x.To[c.Name]) > 0})
		if err != nil {
			return nil, err
		}
		if !p.result.idle() {
			plans = append(plans, p)
		}
	}
	return plans, nil
}

// rewindTarget returns the positions to which a consumer goes back.
func (x *recoverer) rewindTarget(ctx context.Context, c reader) (map[string]string, error) {
	now, err := c.positioner.Positions(ctx)
	if err != nil {
		return nil, err
	}
	to := map[string]string{}
	for partition, position := range c.saved {
		if now[partition] != "" { // an empty queue table has none, and neither has a former topic
			to[partition] = position
		}
	}
	own, err := takeover.OwnFrom(ctx, c.positioner)
	if err != nil {
		return nil, err
	}
	for partition, position := range x.To[c.Name] {
		later, err := isAhead(position, to[partition])
		if err != nil {
			return nil, err
		}
		// A position after the saved one may leave out only the messages of another program.
		skipsOnlyForeign := own[partition] != "" && !takeover.IsEarlier(own[partition], position)
		if !later || skipsOnlyForeign {
			to[partition] = position
		}
	}
	if err := c.checkUnsaved(ctx, now, own, to); err != nil {
		return nil, err
	}
	for partition, position := range now {
		if _, numeric := parsePosition(position); numeric && to[partition] == "" {
			to[partition] = position // see RewindOptions.inPlace
		}
	}
	return to, nil
}

// checkUnsaved refuses if messages are acknowledged in a partition that has no target. Its
// beginning is no safe guess: another program may have applied the first messages. own
// says where the consumer began, if the broker knows that.
func (c reader) checkUnsaved(ctx context.Context, now, own, to map[string]string) error {
	var unsaved []string
	from := maps.Clone(now)
	for _, partition := range sortedKeys(now) {
		if n, numeric := parsePosition(now[partition]); numeric && to[partition] == "" {
			unsaved = append(unsaved, partition+"="+cmp.Or(own[partition], "0"+strings.Repeat("-0", len(n)-1)))
			delete(from, partition)
		}
	}
	if len(unsaved) == 0 {
		return nil
	}
	const look = 1000 // a broker searches further for a larger limit
	for _, err := range c.positioner.Acknowledged(ctx, from, look) {
		return cmp.Or[error](err, Refused("consumer %q has acknowledged messages, but the backup has no position for them. If no other program, and no consumer of another name, has handled the messages from these positions on, add: --to %s --apply-again. Otherwise name the positions where this consumer began",
			c.Name, words.ShellQuote(c.Name+":"+strings.Join(unsaved, ";"))))
	}
	return nil
}
