package recovering

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/takeover"
	"github.com/yekbar-go/yekbar/internal/text/offsets"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// planRewinds returns a rewind for each consumer whose broker may be ahead of the database.
func (x *recoverer) planRewinds(ctx context.Context) (rewinds []*rewind, err error) {
	for _, name := range lists.SortedKeys(x.options.To) {
		canRewind := slices.ContainsFunc(x.readers, func(c reader) bool {
			return c.Name == name && c.positioner != nil
		})
		if !canRewind {
			return nil, operate.Refused("--to names %q, but no such consumer has a --broker that can deliver again", name)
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
			database: x.database,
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
		skipsOnlyForeign := ownFrom[partition] != "" && !offsets.IsBefore(ownFrom[partition], position)
		if !later || skipsOnlyForeign {
			to[partition] = position
		}
	}

	// The other partitions stay where they are. They may still need a rewind: see movesInPlace.
	if err := c.checkUnsaved(ctx, current, ownFrom, to); err != nil {
		return nil, err
	}
	for partition, position := range current {
		if offsets.IsNumeric(position) && to[partition] == "" {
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
	// partitions that are missing there are searched as far as the limit allows.
	from := maps.Clone(current)
	var suggested []string
	for _, partition := range lists.SortedKeys(current) {
		if offsets.IsNumeric(current[partition]) && to[partition] == "" {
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
		return operate.Refused("consumer %q has acknowledged messages, but the backup has no position for them. If no other program, and no consumer of another name, has handled the messages from these positions on, add: --to %s --apply-again. Otherwise name the positions where this consumer began",
			c.Name, words.ShellQuote(c.Name+":"+strings.Join(suggested, ";")))
	}
	return nil
}
