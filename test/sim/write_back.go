package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Neither memstore nor SQLite can lose an update. So the simulation keeps one more row itself, and
// treats it as PostgreSQL would. A third of the handlers read that row and write it back. Another third
// take a lock and then count, which is wrong in a snapshot.

// A counter is that row.
type counter struct {
	value  int
	writes int // how many handlers have added 1 to the value

	open      map[any]*counterTx   // by transaction
	firstLoss map[string]time.Time // by ID: when its message first had a conflict
}

// A counterTx is what a transaction has done with the counter.
type counterTx struct {
	watch    sqlscan.WriteBack
	snapshot int // the counter's value at BEGIN
	value    int // as the transaction has written it
	writes   int
}

// errConflict is no message's failure, unless it goes on for as long as a handler may take.
var errConflict = fmt.Errorf("%w: could not serialize access", yekbar.ErrTransient)

// beginCounter is called before BEGIN. It returns nil if the run has no counter.
func (s store) beginCounter(ctx context.Context) *counterTx {
	// On SQLite, the store itself talks to the consumer about the level.
	if !s.p.on["writeback"] || s.bySQL != nil {
		return nil
	}

	c := &counterTx{watch: sqlscan.WatchWriteBack(ctx, schema.PostgreSQL, false)}
	s.p.locked(func() { c.snapshot = s.p.counter.value })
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
	switch serial % 3 {
	case 0:
		err = w.writeBack(c)
	case 1:
		err = w.lockAndCount(c, name)
	}
	return end, err
}

func (w *world) writeBack(c *counterTx) error {
	err := errors.Join(c.watch.Admit("SELECT value FROM counter"), c.watch.Admit("UPDATE counter SET value = $1"))
	if err != nil {
		return err
	}

	w.locked(func() {
		switch {
		case c.writes > 0:
		case c.watch.Raised():
			c.value = c.snapshot
		default:
			c.value = w.counter.value
		}
		c.value++
		c.writes++
	})
	return nil
}

func (w *world) lockAndCount(c *counterTx, name string) error {
	err := errors.Join(c.watch.Admit("SELECT id FROM shows FOR UPDATE"), c.watch.Admit("SELECT count(*) FROM seats"))
	if err == nil && c.watch.Raised() {
		w.locked(func() { w.violate("snapshot", "%s counts in a snapshot that is older than its lock", name) })
	}
	return err
}

// commitCounter is called at COMMIT. c may be nil.
func (w *world) commitCounter(c *counterTx) (err error) {
	if c == nil || c.writes == 0 {
		return nil
	}

	w.locked(func() {
		if c.watch.Raised() && w.counter.value != c.snapshot {
			w.occurred("a handler that writes back has a conflict")
			c.watch.Failed("40001")
			err = errConflict
			return
		}

		w.counter.value = c.value
		w.counter.writes += c.writes
		if w.counter.value != w.counter.writes {
			w.violate("lost update", "the counter is %d after %d handlers have added 1", w.counter.value, w.counter.writes)
		}
	})
	return err
}

// costsNoAttempt reports whether a transaction of this message has only failed because of its
// isolation level, so that the consumer must run it again by itself. It needs the lock.
func (w *world) costsNoAttempt(id string, err error) bool {
	if !errors.Is(err, errConflict) {
		return false
	}
	if _, known := w.counter.firstLoss[id]; !known {
		w.counter.firstLoss[id] = time.Now()
	}
	return time.Since(w.counter.firstLoss[id]) < timeout
}
