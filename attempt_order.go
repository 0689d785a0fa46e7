package yekbar

import (
	"cmp"
	"context"
	"slices"
)

// admit returns the new items in the order in which the handler gets them. It removes those
// that must wait for an earlier message of their key, or have no readable entity. It leaves
// out those that are outdated.
func (a *attempt) admit(ctx context.Context) ([]int, error) {
	order := a.sortByKey(a.fresh)
	if len(order) == len(a.claims) && a.config.Entity == nil {
		return order, nil
	}
	calls := newHandlerCalls(a)
	for _, index := range order {
		if err := calls.call(ctx, index, func() error { return a.items[index].readEntity(ctx, a.config, a.hangs) }); err != nil {
			return nil, a.blame(index, err)
		}
	}
	order = slices.DeleteFunc(slices.Clone(order), func(index int) bool { return a.removed[index] != nil })
	if a.config.Entity == nil {
		return order, nil
	}
	return a.removeOutdated(ctx, order)
}

// sortByKey sorts indices of items by ordering key, and those of one key by their
// position. So all transactions lock rows in the same order, if each row belongs
// to one ordering key.
func (a *attempt) sortByKey(fresh []int) []int {
	if len(fresh) == 1 {
		return fresh
	}
	sorted := slices.Clone(fresh)
	slices.SortFunc(sorted, func(i, j int) int {
		x, y := a.items[i], a.items[j]
		return cmp.Or(cmp.Compare(x.message.OrderingKey, y.message.OrderingKey), cmp.Compare(x.position, y.position))
	})
	return sorted
}

// handlerCalls calls the handler for the items of one transaction, in the order
// of sortByKey. If the handler fails for an item, it removes the item from the
// transaction, provided that the store can do that ([UndoSession]). It also
// removes the later items of the same ordering key.
type handlerCalls struct {
	attempt *attempt
	session UndoSession    // nil: nothing can be removed
	blocked map[string]int // by ordering key: items behind this position must wait
}

// newHandlerCalls blocks the keys of messages that already have a claim. Such a
// message may be parked and not done; the transaction can't tell.
func newHandlerCalls(a *attempt) handlerCalls {
	calls := handlerCalls{attempt: a}
	if len(a.claims) == 1 {
		return calls
	}
	if s, err := a.bind(); err == nil {
		calls.session, _ = s.(UndoSession)
	}
	calls.blocked = map[string]int{}
	for i := range a.claims {
		if len(a.fresh) < len(a.claims) && !slices.Contains(a.fresh, i) {
			calls.block(i)
		}
	}
	return calls
}

func (c handlerCalls) block(index int) {
	it := c.attempt.items[index]
	if since, ok := c.blocked[it.key]; it.key != "" && (!ok || it.position < since) {
		c.blocked[it.key] = it.position
	}
}

// call calls the handler for one item, or fails with ErrBehind if the item must
// wait. It returns an error only if the whole transaction has to fail.
func (c handlerCalls) call(ctx context.Context, index int, handler func() error) error {
	it := c.attempt.items[index]
	if since, ok := c.blocked[it.key]; ok && it.position > since {
		handler = func() error { return ErrBehind }
	}
	if c.session == nil || it.plainKey != "" { // Undoable would leave a second claim behind
		return handler()
	}
	undone, err := c.session.Undoable(ctx, c.attempt.claims[index], handler)
	if undone {
		c.attempt.removed[index] = err
		c.block(index)
		return nil
	}
	return err
}
