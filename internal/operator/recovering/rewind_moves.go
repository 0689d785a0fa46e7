package recovering

import (
	"context"
	"maps"
	"slices"

	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/offsets"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Move is the rewind of one partition.
type Move struct {
	From string `json:"from"` // where the subscription was: everything before it is acknowledged
	To   string `json:"to"`
}

// targets returns the position to which each partition goes.
func targets(moves map[string]Move) map[string]string {
	to := map[string]string{}
	for partition, m := range moves {
		to[partition] = m.To
	}
	return to
}

// findMoves compares the targets with the broker's positions, and sets r.Partitions and r.InPlace.
// It returns the moves of both kinds.
func (w *rewind) findMoves(ctx context.Context, r *Rewound) (moves map[string]Move, err error) {
	if r.Partitions, err = w.movesBack(ctx); err != nil {
		return nil, err
	}

	if moves, err = w.movesInPlace(ctx, r.Partitions); err != nil {
		return nil, err
	}
	r.InPlace = len(moves) > 0

	maps.Copy(moves, r.Partitions)
	return moves, nil
}

// movesBack returns the partitions whose target is before the broker's position.
func (w *rewind) movesBack(ctx context.Context) (map[string]Move, error) {
	current, err := w.options.Broker.Positions(ctx)
	if err != nil {
		return nil, err
	}
	if len(current) == 0 && len(w.to) > 0 {
		return nil, operate.Refused("the broker has no partition with a position. If the offsets of a Kafka group have expired, start a worker: it goes on from the positions in the database")
	}

	// The database also keeps the positions of topics that the consumer no longer reads. They are
	// skipped, as long as the broker knows any of the partitions.
	knowsAny := slices.ContainsFunc(lists.SortedKeys(w.to), func(partition string) bool {
		return current[partition] != ""
	})
	skipsUnknown := knowsAny && !w.byPerson

	back := map[string]Move{}
	for partition, position := range w.to {
		from, known := current[partition]
		if !known && skipsUnknown {
			continue
		}
		if !known {
			return nil, operate.Refused("the broker has no partition %q; it has: %s", partition, words.Quoted(lists.SortedKeys(current)))
		}

		ahead, err := isAhead(position, from)
		switch {
		case err != nil:
			return nil, err
		case ahead && len(w.options.To) > 0:
			return nil, operate.Refused("--to %s=%s is ahead of the broker's position %s: that would skip messages for good", partition, position, from)
		case !ahead && from != position:
			back[partition] = Move{From: from, To: position}
		}
	}
	return back, nil
}

// movesInPlace returns the partitions that don't go back, but still need a rewind. A broker's
// position stays at the first unacknowledged message. Later messages may be acknowledged, and lost
// in the restore. A rewind to the same position makes the broker deliver them again.
func (w *rewind) movesInPlace(ctx context.Context, back map[string]Move) (map[string]Move, error) {
	moves := map[string]Move{}

	p, err := rewindable(ctx, w.options.Broker)
	if err != nil {
		return nil, err
	}
	drainer := abilities.OfSource(p).Drainer
	if drainer == nil {
		return moves, nil
	}
	if drained, err := drainer.Drained(ctx); err != nil || drained {
		return moves, err
	}

	current, err := p.Positions(ctx)
	if err != nil {
		return nil, err
	}
	for partition := range w.to {
		position := current[partition]
		if _, goesBack := back[partition]; offsets.IsNumeric(position) && !goesBack {
			moves[partition] = Move{From: position, To: position}
		}
	}
	return moves, nil
}
