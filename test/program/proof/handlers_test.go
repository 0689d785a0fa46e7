package proof_test

import (
	"context"
	"fmt"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A session runs statements in a transaction or on a pool, of either store.
type session struct {
	exec   func(ctx context.Context, text string) error
	number func(ctx context.Context, text string) (int, error)
}

// A call is what a handler of these tests gets.
type call struct {
	*yekbar.Message
	tx, pool session
	seen     *sync.Map // the memory of the process
}

type handler func(context.Context, call) error

const takeTea = "UPDATE stock SET units = units - 1"

// sell reads, writes a row, and then calls take.
func sell(take handler) handler {
	return func(ctx context.Context, c call) error {
		if _, err := c.tx.number(ctx, "SELECT COUNT(*) FROM stock"); err != nil {
			return err
		}
		if err := c.tx.exec(ctx, "INSERT INTO sales VALUES ('"+c.ID+"')"); err != nil {
			return err
		}
		return take(ctx, c)
	}
}

func takeOne(ctx context.Context, c call) error { return c.tx.exec(ctx, takeTea) }

func writeBack(ctx context.Context, c call) error {
	units, err := c.tx.number(ctx, "SELECT units FROM stock")
	if err != nil {
		return err
	}
	return c.tx.exec(ctx, fmt.Sprint("UPDATE stock SET units = ", units-1))
}

// countAndSell stores how many sales there were before. Yekbar takes its first UPDATE for a lock, but
// that finds no row.
func countAndSell(ctx context.Context, c call) error {
	if err := c.tx.exec(ctx, "UPDATE stock SET units = 0 WHERE 1 = 0"); err != nil {
		return err
	}
	sales, err := c.tx.number(ctx, "SELECT COUNT(*) FROM sales")
	if err != nil {
		return err
	}
	if err := c.tx.exec(ctx, "INSERT INTO sales VALUES ('"+c.ID+"')"); err != nil {
		return err
	}
	return c.tx.exec(ctx, fmt.Sprint("UPDATE stock SET units = ", sales))
}

// rememberAtTheEnd remembers a message after its last statement, which is still before COMMIT.
func rememberAtTheEnd(ctx context.Context, c call) error {
	if _, ok := c.seen.Load(c.ID); ok {
		return nil
	}
	err := takeOne(ctx, c)
	if err == nil {
		c.seen.Store(c.ID, true)
	}
	return err
}

var wrongHandlers = []struct {
	likely string // a part of Failure.Likely
	// The check that catches it. SQLite has one writer at a time: there a write through
	// the pool fails at once, and counting without a lock is right.
	onServers, onSQLite yekbartest.Check
	handler             handler
}{
	{"writes through the pool", yekbartest.CommitFails, yekbartest.WithoutFaults, func(_ context.Context, c call) error {
		return c.pool.exec(context.Background(), takeTea) // with the handler's context, the guard would refuse it
	}},
	{"hides the error", yekbartest.StatementFails, yekbartest.StatementFails, sell(func(ctx context.Context, c call) error {
		_ = takeOne(ctx, c)
		return nil
	})},
	{"remembers a message", yekbartest.StatementFails, yekbartest.StatementFails, func(ctx context.Context, c call) error {
		if _, ok := c.seen.LoadOrStore(c.ID, true); ok {
			return nil
		}
		return takeOne(ctx, c)
	}},
	{"hides the error of a statement", yekbartest.StatementFails, yekbartest.StatementFails, func(ctx context.Context, c call) error {
		if isDuplicate := c.tx.exec(ctx, "INSERT INTO sales VALUES ('"+c.ID+"')") != nil; isDuplicate {
			return nil
		}
		return takeOne(ctx, c)
	}},
	{"last message wins", yekbartest.AnotherOrder, yekbartest.AnotherOrder, func(ctx context.Context, c call) error {
		return c.tx.exec(ctx, "UPDATE stock SET units = "+string(c.Payload))
	}},
	{"relies on rows", yekbartest.AtOnce, "", countAndSell},
}
