// Package takeover divides the acknowledged messages of a subscription in two: those of a
// program that consumed it earlier, and those of the consumer that took it over.
//
// The earlier program's messages have taken effect, but have no claims. So they must not be
// mistaken for the gap of a restore, and the broker must not deliver them again.
//
// The border is known in two places. The database has a [Record], which outlasts the broker's
// offsets. Kafka also has it beside the offsets, where it outlasts a restore; see [OwnPart].
package takeover

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/text/offsets"
)

// A Record says where a consumer took its subscription over. The zero value means that it
// didn't, or that an earlier release did.
type Record struct {
	// Positions has the consumer's first position in each partition.
	Positions map[string]string `json:"positions,omitempty"`
	// Unclaimed is set if earlier messages are known to lack claims. Otherwise an imported
	// inbox may cover them all.
	Unclaimed bool `json:"unclaimed,omitempty"`
}

// MoveBack notes that the consumer gets the messages from these positions on, and claims them.
func (r *Record) MoveBack(to map[string]string) {
	for partition := range Passed(r.Positions, to) {
		r.Positions[partition] = to[partition]
	}
}

// Advance moves the border forward to the result of [OwnFrom]. now are the broker's positions,
// whose further entries say for which log the border is valid.
func (r *Record) Advance(own, now map[string]string) {
	for partition, first := range own {
		if !offsets.IsBefore(cmp.Or(r.Positions[partition], "0"), first) {
			continue
		}
		if r.Positions == nil {
			r.Positions = map[string]string{}
		}
		r.Positions[partition] = first
		for name, value := range now {
			if strings.HasPrefix(name, partition+"/") {
				r.Positions[name] = value
			}
		}
	}
}

// A Comparer is a source that knows whether it has gone back behind some positions. The
// numbers alone don't tell: the earlier messages may be deleted, or the topic may be a new one.
type Comparer interface {
	DeliversBefore(ctx context.Context, positions map[string]string) (bool, error)
}

// WentBack reports whether the broker would deliver messages of the earlier program. That
// happens when a subscription is created again, or somebody resets its offsets. source may be nil.
func (r *Record) WentBack(ctx context.Context, source Comparer) (bool, error) {
	if source == nil || len(r.Positions) == 0 {
		return false, nil
	}
	return source.DeliversBefore(ctx, r.Positions)
}

// A signer is a source that can tell its own acknowledgements from those of other programs, as
// that of kafkabroker does.
type signer interface {
	OwnFrom(ctx context.Context) (map[string]string, error)
	OwnAcknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error]
}

// OwnFrom returns for each partition the position from which only Yekbar has acknowledged
// messages. It returns none if the broker can't tell.
func OwnFrom(ctx context.Context, p broker.Positioner) (map[string]string, error) {
	if source, ok := p.(signer); ok {
		return source.OwnFrom(ctx)
	}
	return nil, nil
}

// OwnPart returns a Positioner that leaves out the messages that other programs have
// acknowledged. If the broker can't tell them apart, it returns p and false.
func OwnPart(p broker.Positioner) (_ broker.Positioner, canTell bool) {
	if source, ok := p.(signer); ok {
		return ownPart{p, source}, true
	}
	return p, false
}

type ownPart struct {
	broker.Positioner
	source signer
}

func (p ownPart) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return p.source.OwnAcknowledged(ctx, from, limit)
}

// Passed returns the part of a border that a rewind to some positions would cross.
func Passed(border, to map[string]string) map[string]string {
	passed := map[string]string{}
	for partition, first := range border {
		if offsets.IsBefore(to[partition], first) {
			passed[partition] = first
		}
	}
	return passed
}

// List writes positions as the flag --to takes them.
func List(positions map[string]string) string {
	var all []string
	for _, partition := range slices.Sorted(maps.Keys(positions)) {
		all = append(all, partition+"="+positions[partition])
	}
	return strings.Join(all, ";")
}
