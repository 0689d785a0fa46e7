package yekbar

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/writeback"
)

// This file runs a transaction at the isolation level that its handler needs, so that handlers don't
// overwrite each other's changes. The package writeback has the rule, and defines the words.

var levelErrors = writeback.Errors{
	Rerun:    fmt.Errorf("%w: the transaction is stopped and runs again, so that no update is lost; return this error", ErrTransient),
	PoolRead: ErrOutside,
}

const (
	// maxLevelChanges ends the reruns of a handler whose need changes with each call.
	maxLevelChanges = 8

	// quickReruns is how many conflicts of a message are followed by no pause.
	quickReruns = 8
)

// runAtRightLevel runs the transaction again while it has the wrong level, or loses to another
// transaction because of its level. These reruns are parts of one attempt, and nobody is told of them.
func (c *Consumer[Tx]) runAtRightLevel(ctx context.Context, items []*item) (*attempt, []Claimed, error) {
	var (
		plan          = writeback.Plan{Batch: len(items) > 1, Errors: &levelErrors, Habits: &c.habits, Turns: &c.raisedTurns}
		levelChanges  int
		conflicts     int
		firstConflict time.Time
	)
	for {
		plan.Level = c.needOf(items[0]).Level
		a, claimed, err := c.runInTurn(ctx, items, plan)

		mayBeStored := err == nil || errors.Is(err, ErrCommitUnknown) || errors.Is(err, ErrBoundary)
		if mayBeStored || ctx.Err() != nil {
			return a, claimed, err
		}

		switch verdict, _ := a.watch.Result(); verdict.Cause {
		case writeback.None:
			return a, nil, err

		case writeback.HiddenRows:
			plan.SawHiddenRows = true

		case writeback.OtherNeed:
			c.learn(items, verdict)
			levelChanges++
			if _, others := c.splitByNeed(items); len(others) > 0 {
				return a, nil, errDivide
			}
			if levelChanges > maxLevelChanges {
				return a, nil, fmt.Errorf("%w: the handler writes back in one call, and relies on a lock in the next: %s", ErrTransient, avoidWriteBack)
			}

		case writeback.Conflict:
			// The longer a batch is, the more often it loses. So its caller tries smaller ones.
			if plan.Batch {
				return a, nil, fmt.Errorf("%w: another transaction has changed the rows of the batch", ErrTransient)
			}

			conflicts++
			if conflicts == 1 {
				firstConflict = time.Now()
			}
			if time.Since(firstConflict) >= c.config.Timeout {
				return a, nil, fmt.Errorf("%w: for %v, other transactions have always changed the rows that the handler has read and writes back: %s: %w",
					ErrTransient, c.config.Timeout, avoidWriteBack, err)
			}
			if conflicts > quickReruns {
				wait.For(ctx, c.config.Retry.Pause(conflicts-quickReruns))
			}
		}
	}
}

const avoidWriteBack = "read with FOR UPDATE, or let the UPDATE compute the new value"

// runInTurn is runTransaction, but a transaction at the raised level waits for its turn.
func (c *Consumer[Tx]) runInTurn(ctx context.Context, items []*item, plan writeback.Plan) (*attempt, []Claimed, error) {
	if plan.Level != writeback.Raised {
		return c.runTransaction(ctx, items, plan)
	}

	c.raisedTurns.Take(ctx)
	began := time.Now()

	// The turn must also end if the handler calls runtime.Goexit.
	var won, lost bool
	defer func() {
		switch {
		case won:
			c.raisedTurns.Win(time.Since(began))
		case lost:
			c.raisedTurns.Lose(ctx, time.Since(began))
		default:
			c.raisedTurns.End()
		}
	}()

	a, claimed, err := c.runTransaction(ctx, items, plan)
	verdict, wroteBack := a.watch.Result()
	won = err == nil
	lost = verdict.Cause == writeback.Conflict
	if won {
		for _, index := range a.fresh {
			c.habits.Committed(items[index].message.Type, wroteBack)
		}
	}
	return a, claimed, err
}

// needOf returns the need that the item's handler has shown. Before that, it guesses by its type.
func (c *Consumer[Tx]) needOf(it *item) writeback.Need {
	if it.need != nil {
		return *it.need
	}
	return c.habits.Need(it.message.Type)
}

// learn notes the need that has stopped a transaction of these items.
func (c *Consumer[Tx]) learn(items []*item, v writeback.Verdict) {
	if v.Message != writeback.AllMessages {
		items = items[v.Message : v.Message+1]
	}
	for _, it := range items {
		it.need = &v.Need
		c.habits.Learn(it.message.Type, v.Need)
	}
}

// splitByNeed returns the items that can share a transaction with the earliest item, and the others.
// If the others run afterwards, each ordering key keeps its order. Both are sorted by claim.
func (c *Consumer[Tx]) splitByNeed(items []*item) (first, others []*item) {
	if len(items) == 1 || !c.habits.Learned() {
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
