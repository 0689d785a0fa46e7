package yekbar

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
)

// This file runs a transaction with the isolation level and the locks that its handler needs, so that
// handlers don't overwrite each other's changes. The package writeback has the rule, and defines the words.

func newProtector(name string, c *Config) *writeback.Protector {
	return writeback.NewProtector(writeback.Config{
		Isolation:   c.Isolation,
		Patience:    c.Timeout,
		Consumer:    name,
		Logger:      c.Logger,
		Transient:   ErrTransient,
		Outside:     ErrOutside,
		MayBeStored: []error{ErrCommitUnknown, ErrBoundary},
	})
}

// runAtRightLevel runs the transaction again while it has the wrong level, or loses to another
// transaction. These reruns are parts of one attempt, and nobody is told of them.
func (c *Consumer[Tx]) runAtRightLevel(ctx context.Context, items []*item) (*attempt, []Claimed, error) {
	series := writeback.Series{Protector: c.protector, Level: c.needOf(items[0]).Level, Batch: len(items) > 1}
	for {
		a := c.newAttempt(items)
		var claimed []Claimed
		again, err := series.Run(ctx, &a.watch, func(ctx context.Context) (err error) {
			claimed, err = c.runTransaction(ctx, a)
			return err
		})
		if err != nil {
			return a, nil, err
		}

		if !again {
			for index, answer := range claimed[:min(len(claimed), len(items))] {
				if answer.Fresh {
					c.protector.Committed(items[index].message.Type, &a.watch)
				}
			}
			return a, claimed, nil
		}

		if verdict := a.watch.Verdict(); verdict.Cause == writeback.OtherNeed {
			c.learn(items, verdict)
			if _, others := c.splitByNeed(items); len(others) > 0 {
				return a, nil, errDivide
			}
		}
	}
}

// needOf returns the need that the item's handler has shown. Before that, it guesses by its type.
func (c *Consumer[Tx]) needOf(it *item) writeback.Need {
	if it.need != nil {
		return *it.need
	}
	return c.protector.Need(it.message.Type)
}

// learn notes the need that has stopped a transaction of these items.
func (c *Consumer[Tx]) learn(items []*item, v writeback.Verdict) {
	if v.Message != writeback.AllMessages {
		items = items[v.Message : v.Message+1]
	}
	for _, it := range items {
		it.need = &v.Need
		c.protector.Learn(it.message.Type, v.Need)
	}
}

// splitByNeed returns the items that can share a transaction with the earliest item, and the others.
// If the others run afterwards, each ordering key keeps its order. Both are sorted by claim.
func (c *Consumer[Tx]) splitByNeed(items []*item) (first, others []*item) {
	if len(items) == 1 || !c.protector.Learned() {
		return items, nil
	}

	items = sortedByPosition(items)
	first = []*item{items[0]}
	need := c.needOf(items[0])
	laterKeys := map[string]bool{}
	for _, it := range items[1:] {
		mustWait := it.key != "" && laterKeys[it.key]
		if need.Alone || mustWait || c.needOf(it) != need {
			others = append(others, it)
			laterKeys[it.key] = true
		} else {
			first = append(first, it)
		}
	}

	sortByClaim(first)
	sortByClaim(others)
	return first, others
}
