package verify

import (
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
)

// A worker with --creates has work to do at each start. That work must be over before a
// message comes: otherwise a fault would hit a migration in place of the message's COMMIT.

// prepare makes the tables and the queue, or lets the worker make them.
func (t *trial) prepare() (err error) {
	if !t.migrates {
		err = t.db.setUp(t.ctx, t.scripts)
	}
	if err == nil {
		err = t.awaitStart()
	}
	if err == nil {
		err = t.endWorker(0) // the next one finds the first rows
	}
	if err == nil && t.migrates {
		err = t.db.setUp(t.ctx, t.scripts)
	}
	return err
}

// awaitStart returns when a worker has created what --creates names, waits for messages,
// and has stopped sending new kinds of statements.
func (t *trial) awaitStart() error {
	if len(t.Creates) == 0 {
		return nil
	}
	var waitsFor string
	err := t.until(func() (_ bool, err error) {
		if !t.worker.started {
			waitsFor, err = t.stillStarts(t.worker)
			t.worker.started = waitsFor == ""
		}
		return t.worker.started, err
	})
	if errors.Is(err, errTimeout) {
		return &Failure{Problem: fmt.Sprintf("After %v the worker has not finished its start: %s.", t.Timeout, waitsFor), Likely: neverDone}
	}
	return err
}

// stillStarts says what the worker's start still lacks. It returns "" if the start is over.
func (t *trial) stillStarts(w *worker) (waitsFor string, err error) {
	subscribed, err := t.foreign.Subscribed(t.ctx)
	if missing, ok := errors.AsType[brokers.MissingError](err); ok {
		return missing.Error(), nil
	}
	if err != nil {
		return "", err
	}

	since := w.began
	pause := quiet

	// Migrations count as finished when no new kind of statement has come for a while.
	if t.migrates {
		tables, err := t.db.column(t.ctx, t.server.tables)
		if len(tables) == 0 {
			return "it has created no table, and no --setup has run before it", err
		}
		since = t.traffic.lastNew(w)
		pause = t.Settle
	}

	// The broker doesn't show a worker that only polls. So a longer pause replaces the subscription.
	if !subscribed {
		pause = max(pause, t.Timeout/4)
	}

	if !olderThan(since, pause) {
		return "it sends the database nothing, or keeps sending new statements", nil
	}
	return "", nil
}

// startSpare starts a second worker beside one that migrates. If it started only after the
// first one's kill, its migrations could wait for the locks of the open transaction.
//
// A spare may exit, for example because its port is taken. It is started again when it
// takes the first one's place.
func (t *trial) startSpare() (err error) {
	if !t.migrates {
		return nil
	}
	if t.spare, err = t.newWorker(); err != nil {
		return err
	}
	err = t.until(func() (bool, error) {
		if t.spare == nil || isClosed(t.spare.ended) {
			return true, nil
		}
		waitsFor, err := t.stillStarts(t.spare)
		return waitsFor == "", err
	})
	if errors.Is(err, errTimeout) {
		return nil // it may wait for the first one's end
	}
	return err
}
