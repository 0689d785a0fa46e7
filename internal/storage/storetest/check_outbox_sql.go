package storetest

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// bothWriters returns two functions that add a message in order: with SQL, and with the store.
func (e *env[Tx]) bothWriters() (bySQL, byGo func(id, key string) body[Tx]) {
	e.Helper()
	if e.OutboxSQL == nil {
		e.Skip("the instance has no OutboxSQL")
	}
	if s, ok := yekbar.Find[interface{ InstallOutboxSQL(context.Context) error }](e.Store); ok {
		if err := s.InstallOutboxSQL(e.ctx); err != nil {
			e.Fatalf("InstallOutboxSQL: %v", err)
		}
	}
	bySQL = func(id, key string) body[Tx] {
		return func(ctx context.Context, tx Tx, _ []int) error {
			return e.OutboxSQL(ctx, tx, "orders", key, id, fmt.Sprintf(`{"id": %q, "ordered": true}`, id))
		}
	}
	return bySQL, func(id, key string) body[Tx] {
		return func(ctx context.Context, tx Tx, _ []int) error {
			return e.post(ctx, tx, outboxtable.Addition{Messages: []*yekbar.Message{letter(id, key)}, Ordered: true})
		}
	}
}

func outboxSQLCommits[Tx any](e *env[Tx]) {
	bySQL, byGo := e.bothWriters()
	_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, _ []int) error {
		return errors.Join(bySQL("never", "k")(ctx, tx, nil), errBusiness)
	})
	e.wantError(err, errBusiness)
	e.apply("m-1", func(ctx context.Context, tx Tx, _ []int) error {
		return errors.Join(byGo("a", "k")(ctx, tx, nil), bySQL("b", "k")(ctx, tx, nil), byGo("c", "k")(ctx, tx, nil))
	})
	e.wantWaiting("a", "b", "c")
	lane := outboxtable.Lane{Number: outboxtable.LaneOf(letter("", "k"))}
	page := get(e, "NextOf", func() (outboxtable.Page, error) { return e.backend.OutboxQueue().NextOf(e.ctx, lane, "k", 0, 10) })
	if inLane := e.pageOf([]outboxtable.Lane{lane}, 0, 10); len(page.Rows) != 3 || len(inLane.Rows) != 3 {
		e.Errorf("the key has %d rows and its lane %d, want 3", len(page.Rows), len(inLane.Rows))
	}
}

func outboxSQLOrdered[Tx any](e *env[Tx]) {
	bySQL, byGo := e.bothWriters()
	e.needLockWait()
	if e.Blocked == nil {
		e.Skip("the instance has no Blocked, so the check can't see who waits for a lock")
	}
	for i, pair := range [][2]body[Tx]{{bySQL("a", "k"), byGo("b", "k")}, {byGo("c", "é"), bySQL("d", "é")}} {
		var second *running
		e.inUsers(true, func(tx Tx, _ yekbar.Session) {
			if err := pair[0](e.ctx, tx, nil); err != nil {
				e.Fatalf("the first writer: %v", err)
			}
			second = e.start(func() ([]yekbar.Claimed, error) { return e.settle(claimsOf(fmt.Sprint("m-", i)), pair[1]) })
			e.blocked(second)
			select {
			case <-second.ended:
				e.Errorf("pair %d: the second writer did not wait for the first", i+1)
			default:
			}
		})
		e.await(second, "the second writer")
		if second.err != nil {
			e.Fatalf("the second writer: %v", second.err)
		}
	}
	e.wantWaiting("a", "b", "c", "d")
}
