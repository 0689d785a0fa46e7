package sim

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Neither memstore nor SQLite can lose an update. So the simulation keeps one more row and one more table
// itself, and treats them as PostgreSQL would. Most handlers use them, each in one of the ways of
// useCounter.

// A counter is that row and that table.
type counter struct {
	value int
	seats int // each is numbered by the count that its handler has seen

	open       map[any]*counterTx // by transaction
	deadlocked map[string]bool    // by name
}

// A counterTx is what a transaction has done with the counter.
type counterTx struct {
	watch    sqlscan.WriteBack
	snapshot counter // at BEGIN

	read   int  // the value that it has read first
	locked bool // that read had a lock
	writes int

	counted int // the seats that it has counted first
	seats   int
}

func (c *counterTx) hasSnapshot() bool { return c.watch.Raised() != sql.LevelDefault }

// errConflict is no message's failure.
var errConflict = fmt.Errorf("%w: a serialization failure or a deadlock", yekbar.ErrTransient)

// beginCounter is called before BEGIN. It returns nil if the run has no counter.
func (s store) beginCounter(ctx context.Context) *counterTx {
	// On SQLite, the store itself talks to the consumer about the level.
	if !s.p.on["writeback"] || s.bySQL != nil {
		return nil
	}

	c := &counterTx{watch: sqlscan.WatchWriteBack(ctx, schema.PostgreSQL, false)}
	s.p.locked(func() { c.snapshot = s.p.counter })
	return c
}

// offerCounter lets the handlers of tx use c, until the returned function is called.
func (w *world) offerCounter(tx any, c *counterTx) (end func()) {
	w.locked(func() { w.counter.open[tx] = c })
	return func() { w.locked(func() { delete(w.counter.open, tx) }) }
}

// useCounter is the first step of a handler, which calls end with its result.
func (w *world) useCounter(tx any, name string) (end func(error), err error) {
	var c *counterTx
	w.locked(func() { c = w.counter.open[tx] })

	// Handlers that conflict take turns, which would lower the rate in a flood.
	if c == nil || strings.HasPrefix(name, floodPrefix) {
		return func(error) {}, nil
	}

	// The UPDATE is like a queued statement. If its message is taken out of a batch, it is dropped.
	before := *c
	end = func(err error) {
		if err != nil {
			*c = before
		}
	}

	serial, _ := strconv.Atoi(name[1:]) // a name is a letter and a number
	switch serial % 6 {
	case 0:
		err = w.writeBack(c)
	case 1:
		err = w.lockAndCount(c, name)
	case 2:
		err = errors.Join(c.watch.Admit("SELECT id FROM orders FOR UPDATE"), w.writeBack(c))
	case 3:
		err = w.countAndInsert(c)
	case 4:
		err = w.deadlockOnce(c, name)
	}
	return end, err
}

// seenBy returns the counter as a read of the transaction finds it. It needs the lock.
func (w *world) seenBy(c *counterTx) counter {
	if c.hasSnapshot() {
		return c.snapshot
	}
	return w.counter
}

func (w *world) writeBack(c *counterTx) error {
	const query = "SELECT value FROM counter"
	sent, err := c.watch.AdmitQuery(query)
	if err := errors.Join(err, c.watch.Admit("UPDATE counter SET value = $1")); err != nil {
		return err
	}

	w.locked(func() {
		if c.writes == 0 {
			c.read = w.seenBy(c).value
			c.locked = sent != query
		}
		c.writes++
	})
	return nil
}

func (w *world) lockAndCount(c *counterTx, name string) error {
	err := errors.Join(c.watch.Admit("SELECT id FROM shows FOR UPDATE"), c.watch.Admit("SELECT count(*) FROM tickets"))
	if err == nil && c.hasSnapshot() {
		w.locked(func() { w.violate("snapshot", "%s counts in a snapshot that is older than its lock", name) })
	}
	return err
}

func (w *world) countAndInsert(c *counterTx) error {
	if err := errors.Join(c.watch.Admit("SELECT count(*) FROM seats"), c.watch.Admit("INSERT INTO seats VALUES ($1)")); err != nil {
		return err
	}

	w.locked(func() {
		if c.seats == 0 {
			c.counted = w.seenBy(c).seats
		}
		c.seats++
	})
	return nil
}

// deadlockOnce makes the first transaction of a message the victim of a deadlock.
func (w *world) deadlockOnce(c *counterTx, name string) (err error) {
	w.locked(func() {
		if w.counter.deadlocked[name] {
			return
		}
		w.counter.deadlocked[name] = true
		w.occurred("a handler is the victim of a deadlock")
		c.watch.Failed("40P01")
		err = errConflict
	})
	return err
}

// commitCounter is called at COMMIT. c may be nil.
func (w *world) commitCounter(c *counterTx) (err error) {
	if c == nil {
		return nil
	}

	// A read with a lock would have waited for the others. Here it just counts as coming after them.
	w.locked(func() {
		overwrites := c.writes > 0 && !c.locked && c.read != w.counter.value
		missesSeats := c.seats > 0 && c.counted != w.counter.seats
		switch {
		case overwrites && c.hasSnapshot(), missesSeats && c.watch.Raised() == sql.LevelSerializable:
			w.occurred("a handler that writes back has a conflict")
			c.watch.Failed("40001")
			err = errConflict
			return
		case overwrites:
			w.violate("lost update", "a handler has read %d, and overwrites %d", c.read, w.counter.value)
		case missesSeats:
			w.violate("missed row", "a handler has counted %d seats, and inserts after %d", c.counted, w.counter.seats)
		}

		w.counter.value += c.writes
		w.counter.seats += c.seats
	})
	return err
}
