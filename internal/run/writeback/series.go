package writeback

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// A Series has the transactions of one attempt. It runs them until one has the right level, and
// loses no conflict. Nobody is told of the others.
type Series struct {
	Protector *Protector
	Level     Level // of the next transaction
	Batch     bool  // it has several messages

	levelChanges  int
	sawHiddenRows bool

	losses    int
	firstLoss time.Time
}

const (
	// maxLevelChanges ends the reruns of a handler whose need changes with each call.
	maxLevelChanges = 8

	// After this many losses, a message tries whether locks can protect it. Its further transactions
	// run alone, so that the consumer's other messages can't starve it.
	lossesBeforeLocks = 4

	// A message gives up after maxLosses, or after Config.Patience and at least minLosses.
	minLosses = 8
	maxLosses = 32
)

// Run waits for a turn, and calls transaction with the context for the store. w must be new. If again
// is true, nothing is stored, and the caller must call Run once more. Otherwise err is the result.
func (s *Series) Run(ctx context.Context, w *Watch, transaction func(context.Context) error) (again bool, err error) {
	err = s.runInTurn(ctx, w, transaction)

	c := &s.Protector.config
	is := func(target error) bool { return errors.Is(err, target) }
	if err == nil || slices.ContainsFunc(c.MayBeStored, is) || ctx.Err() != nil {
		return false, err
	}

	switch verdict := w.Verdict(); verdict.Cause {
	case None:
		return false, err

	case HiddenRows:
		s.sawHiddenRows = true

	case OtherNeed:
		s.Level = verdict.Need.Level
		s.levelChanges++
		if s.levelChanges > maxLevelChanges {
			return false, fmt.Errorf("%w: the handler writes back in one call, and relies on a lock in the next: "+
				"read with FOR UPDATE, or let the UPDATE compute the new value", c.Transient)
		}

	case Conflict, Deadlock:
		err := s.lose(w, err)
		return err == nil, err

	case GaveWay:
	}
	return true, nil
}

func (s *Series) runInTurn(ctx context.Context, w *Watch, transaction func(context.Context) error) error {
	turns := s.Protector.turnsAt(s.Level)
	turns.take(ctx, s.losses > lossesBeforeLocks)
	began := time.Now()

	// The turn must also end if the handler calls runtime.Goexit.
	won := false
	defer func() {
		took := time.Since(began)
		switch cause := w.Verdict().Cause; {
		case won:
			turns.win(took)
		case cause == Deadlock && !s.Batch:
			turns.deadlock(ctx, took)
		case cause == Deadlock, cause == Conflict:
			turns.lose(ctx, took)
		default:
			turns.end()
		}
	}()

	err := transaction(w.begin(ctx, plan{s.Protector, s.Level, s.Batch, s.sawHiddenRows}))
	won = err == nil
	return err
}

// lose notes a conflict or a deadlock. It returns an error if the series must end.
func (s *Series) lose(w *Watch, cause error) error {
	c := &s.Protector.config

	// The longer a batch is, the more often it loses. So its caller tries smaller ones.
	if s.Batch {
		return fmt.Errorf("%w: another transaction has changed the rows of the batch", c.Transient)
	}

	s.losses++
	if s.losses == 1 {
		s.firstLoss = time.Now()
	}

	// If locks turn out not to protect all reads, the Watch asks for the raised level again.
	if s.losses == lossesBeforeLocks && s.Level.IsRaised() && w.protection == Snapshot {
		s.Level = Locking
	}

	outOfTime := s.losses >= minLosses && time.Since(s.firstLoss) >= c.Patience
	if s.losses < maxLosses && !outOfTime {
		return nil
	}

	// Only the text of the cause is kept. The handler may have marked it, as with Permanent.
	err := fmt.Errorf("%w: the transaction has lost to others %d times in a row, %s: %s", c.Transient, s.losses, w.explainLoss(), cause.Error())
	return mark.As(mark.ErrStarved, err)
}
