package yekbar

import (
	"cmp"
	"context"
	"slices"

	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// This file decides which new messages of a transaction reach the handler, and in which order.

// admit returns the indices of the new items, in the order in which the handler gets them. It leaves
// out outdated items. An item fails if it must wait for an earlier message of its key, or if its
// entity can't be read. Such an item is removed from the transaction, if that is possible.
func (a *attempt) admit(ctx context.Context) ([]int, error) {
	order := a.sortByKey(a.fresh)
	allAreNew := len(order) == len(a.claims)
	if allAreNew && a.config.Entity == nil {
		return order, nil
	}

	calls := newHandlerCalls(a)
	for _, index := range order {
		readEntity := func() error { return a.items[index].readEntity(ctx, a.config, a.hangs) }
		if err := calls.call(ctx, index, readEntity); err != nil {
			return nil, a.blame(index, err)
		}
	}
	order = slices.DeleteFunc(slices.Clone(order), func(index int) bool { return a.removed[index] != nil })

	if a.config.Entity == nil {
		return order, nil
	}
	return a.removeOutdated(ctx, order)
}

// sortByKey sorts indices of items by ordering key, and within a key by position. So all
// transactions lock rows in the same order, if each row belongs to one ordering key.
func (a *attempt) sortByKey(fresh []int) []int {
	if len(fresh) == 1 {
		return fresh
	}

	sorted := slices.Clone(fresh)
	slices.SortFunc(sorted, func(i, j int) int {
		return cmp.Or(
			cmp.Compare(a.items[i].message.OrderingKey, a.items[j].message.OrderingKey),
			cmp.Compare(a.items[i].position, a.items[j].position),
		)
	})
	return sorted
}

// handlerCalls calls the handler for the items of one transaction, in the order
// of sortByKey. If the handler fails for an item, it removes the item from the
// transaction, provided that the store can do that. It also
// removes the later items of the same ordering key.
type handlerCalls struct {
	attempt *attempt
	session undoSession    // nil: nothing can be removed
	blocked map[string]int // by ordering key: items behind this position must wait
}

// newHandlerCalls returns the calls of a transaction whose claims are written.
func newHandlerCalls(a *attempt) handlerCalls {
	calls := handlerCalls{attempt: a}
	if len(a.claims) == 1 {
		return calls
	}

	if session, err := a.bind(); err == nil {
		calls.session, _ = session.(undoSession)
	}

	// A message that already has a claim may be parked and not done. The transaction can't tell, so
	// the later messages of its key must wait.
	calls.blocked = map[string]int{}
	for i := range a.claims {
		if len(a.fresh) < len(a.claims) && !slices.Contains(a.fresh, i) {
			calls.block(i)
		}
	}
	return calls
}

// block makes the later items of this item's ordering key wait.
func (c handlerCalls) block(index int) {
	it := c.attempt.items[index]
	if it.key == "" {
		return
	}
	if since, ok := c.blocked[it.key]; !ok || it.position < since {
		c.blocked[it.key] = it.position
	}
}

// call calls the handler for one item, or fails with ErrBehind if the item must
// wait. It returns an error only if the whole transaction has to fail.
func (c handlerCalls) call(ctx context.Context, index int, handler func() error) error {
	it := c.attempt.items[index]
	since, blocked := c.blocked[it.key]
	mustWait := blocked && it.position > since
	if mustWait {
		handler = func() error { return ErrBehind }
	}

	// Undoable removes only one claim. It would leave the claim of a plain key behind.
	if c.session == nil || it.plainKey != "" {
		return handler()
	}

	undone, err := c.session.Undoable(ctx, c.attempt.claims[index], handler)
	if !undone {
		return err
	}

	if !mustWait {
		err = mark.FromHandler(err)
	}
	c.attempt.removed[index] = err
	c.block(index)
	return nil
}
