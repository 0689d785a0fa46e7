package storetest

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func batchChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a batch applies its new messages and no duplicates", run: batches[Tx], single: true},
		{name: "a failed batch stores nothing", run: batchFails[Tx]},
		{name: "a message that is undone leaves nothing, and the rest of its batch is applied", run: undoneInBatch[Tx]},
		{name: "overlapping batches apply each message once", run: overlappingBatches[Tx], single: true},
	}
}

// addsFresh returns a handler that adds 1 to the counter "of-ID" of each fresh
// message, and their number to the counter "all".
func (e *env[Tx]) addsFresh(cs []yekbar.Claim) body[Tx] {
	return func(ctx context.Context, tx Tx, fresh []int) error {
		if len(fresh) == 0 {
			e.Error("the store called the handler of a batch without a new message")
		}
		if err := e.Add(ctx, tx, "all", len(fresh)); err != nil {
			return err
		}
		for _, i := range fresh {
			if err := e.Add(ctx, tx, "of-"+cs[i].MessageID, 1); err != nil {
				return err
			}
		}
		return nil
	}
}

func batches[Tx any](e *env[Tx]) {
	many := make([]string, 300)
	allOfMany := make([]int, len(many))
	for i := range many {
		many[i], allOfMany[i] = fmt.Sprintf("n-%03d", i), i
	}
	for _, step := range []struct {
		ids   []string
		fresh []int // indices of the new ones
	}{
		{[]string{"b", "d", "f"}, []int{0, 1, 2}},
		{[]string{"a", "b", "c", "d", "e", "f", "g"}, []int{0, 2, 4, 6}},
		{[]string{"a", "b", "c", "d", "e", "f", "g"}, nil},
		{[]string{"d"}, nil},
		{[]string{"d", "h"}, []int{1}},
		{[]string{"0", "h"}, []int{0}},
		{many, allOfMany},
	} {
		cs := claimsOf(step.ids...)
		var given []int
		got, err := e.settle(cs, func(ctx context.Context, tx Tx, fresh []int) error {
			given = slices.Clone(fresh)
			return e.addsFresh(cs)(ctx, tx, fresh)
		})
		if err != nil {
			e.Fatalf("the batch %.60q returned error %v, want none", step.ids, err)
		}
		slices.Sort(given)
		if !slices.Equal(given, step.fresh) {
			e.Errorf("the handler of the batch %.60q got the indices %v as new, want %v", step.ids, given, step.fresh)
		}
		if len(got) != len(cs) {
			e.Fatalf("the batch %.60q returned %d results for %d claims", step.ids, len(got), len(cs))
		}
		for i, c := range got {
			fresh := slices.Contains(step.fresh, i)
			if c.Fresh != fresh {
				e.Errorf("message %q of the batch %.60q: Fresh is %v, want %v", step.ids[i], step.ids, c.Fresh, fresh)
			}
			if !fresh && string(c.Fingerprint) != string(cs[i].Fingerprint) {
				e.Errorf("message %q of the batch %.60q has the fingerprint %x, want its own, %x", step.ids[i], step.ids, c.Fingerprint, cs[i].Fingerprint)
			}
			if !fresh && c.State != yekbar.StateApplied {
				e.Errorf("message %q of the batch %.60q has the state %q, want %q", step.ids[i], step.ids, c.State, yekbar.StateApplied)
			}
		}
	}
	e.wantClaims(9 + len(many))
	e.wantCounter("all", 9+len(many))
	for _, id := range []string{"a", "b", "c", "d", "e", "f", "g", "h", "0", many[0], many[len(many)-1]} {
		e.wantCounter("of-"+id, 1)
	}
}

func batchFails[Tx any](e *env[Tx]) {
	e.apply("b", e.adds("first"))
	cs := claimsOf("a", "b", "c")
	_, err := e.settle(cs, func(ctx context.Context, tx Tx, fresh []int) error {
		if err := e.addsFresh(cs)(ctx, tx, fresh); err != nil {
			return err
		}
		if slices.Contains(fresh, 2) {
			return &yekbar.BatchError{Index: 2, Err: errBusiness}
		}
		return nil
	})
	e.wantError(err, errBusiness)
	e.wantClaims(1)
	e.wantCounter("all", 0)
	if _, err := e.settle(cs, e.addsFresh(cs)); err != nil {
		e.Fatalf("the second try of a batch that had failed returned error %v, want none", err)
	}
	e.wantClaims(3)
	e.wantCounter("all", 2)
}

func overlappingBatches[Tx any](e *env[Tx]) {
	const rounds, size = 30, 6
	for round := range rounds {
		ids := make([]string, size)
		for i := range ids {
			ids[i] = fmt.Sprintf("m-%03d-%d", round, i)
		}
		// The second batch has the last four IDs, in some rounds in reverse. Yekbar
		// sorts claims. For callers that don't, the store may return ErrTransient
		// or ErrInFlight, and settle tries again.
		other := slices.Clone(ids[size/3:])
		if round%3 == 0 {
			slices.Reverse(other)
		}
		var both sync.WaitGroup
		for _, cs := range [][]yekbar.Claim{claimsOf(ids...), claimsOf(other...)} {
			both.Go(func() {
				if _, err := e.settle(cs, e.addsFresh(cs)); err != nil {
					e.Errorf("round %d: one of two overlapping batches returned error %v, want none", round, err)
				}
			})
		}
		both.Wait()
		if e.Failed() {
			return
		}
	}
	e.wantClaims(rounds * size)
	e.wantCounter("all", rounds*size)
	for i := range size {
		e.wantCounter(fmt.Sprintf("of-m-000-%d", i), 1)
	}
}

// undoneInBatch lets the second of three messages fail inside
// UndoSession.Undoable: first before it has changed anything, then after.
func undoneInBatch[Tx any](e *env[Tx]) {
	supported := true
	for n, changes := range []bool{false, true} {
		bad := fmt.Sprintf("m-%d-bad", n)
		cs := claimsOf(fmt.Sprintf("m-%d-a", n), bad, fmt.Sprintf("m-%d-z", n))
		anyUndone := false
		_, err := e.settle(cs, func(ctx context.Context, tx Tx, _ []int) error {
			s, err := e.Store.Bind(tx)
			if err != nil {
				return err
			}
			u, ok := s.(storage.UndoSession)
			supported = ok
			if !ok {
				return nil
			}
			for _, c := range cs {
				undone, err := u.Undoable(ctx, c, func() error {
					if c.MessageID == bad && !changes {
						return errBusiness
					}
					if err := e.Add(ctx, tx, "of-"+c.MessageID, 1); err != nil || c.MessageID != bad {
						return err
					}
					return errBusiness
				})
				anyUndone = anyUndone || undone
				if undone && c.MessageID != bad {
					e.Errorf("Undoable undid message %q, whose handler did not fail", c.MessageID)
				}
				if err != nil && !undone {
					return err
				}
			}
			return nil
		})
		if !supported {
			e.lacks("storage.UndoSession")
		}
		others := 1
		if !anyUndone { // the store may refuse, and then the whole batch fails
			e.wantError(err, errBusiness)
			others = 0
		} else if err != nil {
			e.Fatalf("a batch whose failed message was undone returned error %v, want none", err)
		}
		e.wantCounter("of-"+cs[0].MessageID, others)
		e.wantCounter("of-"+cs[2].MessageID, others)
		e.wantCounter("of-"+bad, 0)
		e.wantAppliedAgain(bad)
	}
}
