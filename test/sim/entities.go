package sim

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// With the feature "versions", most messages have one of a few entities, which don't follow
// their ordering keys. Versions mostly rise. The handler ignores some messages, which then count
// as skipped.

// giveVersion needs the lock.
func (w *world) giveVersion(it *item) {
	if w.on["versions"] {
		it.entity = yekbar.Entity{Name: pick(w.random, "", "x", "x", "y", "z"), Version: int64(w.serial/4 + w.random.IntN(4))}
		it.ignored = it.kind == "" && w.random.IntN(6) == 0
		w.log("%s has version %d of entity %q; ignored: %v", it.name, it.entity.Version, it.entity.Name, it.ignored)
	}
}

func (w *world) itemOfMessage(m *yekbar.Message) *item {
	return w.itemNamed(strings.TrimSuffix(string(m.Payload), "+"))
}

func (w *world) entityOf(m *yekbar.Message) (e yekbar.Entity, err error) {
	w.locked(func() { e = w.itemOfMessage(m).entity })
	if e.Name == "" {
		err = yekbar.ErrNoEntity
	}
	return e, err
}

// unhandled is an Observer. It puts the messages of a transaction into its context, in the
// order of their claims. The handler adds those that it applies.
type unhandled struct{}

type observed struct {
	messages []*yekbar.Message
	handled  []*item
}

func (u unhandled) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	return context.WithValue(ctx, u, &observed{messages: op.Messages}), nil
}

// The following methods need the lock.

func (w *world) noteHandled(ctx context.Context, it *item) {
	if o, ok := ctx.Value(unhandled{}).(*observed); ok {
		o.handled = append(o.handled, it)
	}
}

// noteSkipped returns the items that a transaction has committed without their handler.
func (s store) noteSkipped(ctx context.Context, claims []yekbar.Claim, claimed []yekbar.Claimed) (skipped []*item) {
	o, ok := ctx.Value(unhandled{}).(*observed)
	if !ok {
		return nil
	}
	ms, handled := o.messages, o.handled
	o.handled = nil // the transaction may be repeated
	for i, c := range claimed {
		if !c.Fresh || string(ms[i].Payload) == tombstone || slices.Contains(handled, s.p.itemOfMessage(ms[i])) {
			continue
		}
		if stored, _ := s.Database.Claim(background, claims[i].Consumer, claims[i].MessageID); stored.State == yekbar.StateApplied { // or it was removed from its batch
			it := s.p.itemOfMessage(ms[i])
			s.p.log("%s is skipped", it.name)
			it.done, it.skipped, skipped = it.done+1, it.skipped+1, append(skipped, it)
		}
	}
	return skipped
}

// checkVersion checks that an item is skipped if, and only if, a higher version is applied.
func (w *world) checkVersion(it *item, skipped bool) {
	var newer []string
	for other := range maps.Values(w.items) {
		if other.entity.Name == it.entity.Name && other.entity.Version > it.entity.Version && it.entity.Name != "" && other.done > other.skipped {
			newer = append(newer, other.name)
		}
	}
	switch {
	case skipped && it.twin != nil && it.twin.done > 0:
		w.violate("version", "%s was skipped, although it is a conflict", it.name)
	case skipped && newer == nil && !it.ignored:
		w.violate("version", "%s was skipped, although no higher version is applied", it.name)
	case !skipped && newer != nil:
		w.violate("version", "%s was applied after %s, which has a higher version", it.name, slices.Min(newer))
	}
}

// checkTie checks that a handler is told of a tie if, and only if, there is one.
func (w *world) checkTie(it *item, told bool) {
	tied := false
	for other := range maps.Values(w.items) {
		tied = tied || other != it && other.entity == it.entity && it.entity.Name != "" && other.done > other.skipped
	}
	if tied != told {
		w.violate("version", "yekbar.Tied is %v for %s", told, it.name)
	}
}
