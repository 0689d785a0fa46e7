package sqlstore

import (
	"context"
	"database/sql"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// This file runs the writes of relays, and those that count attempts. Other relays and
// workers wait for their locks, so a lost connection must not keep these.

// briefTx is ownTx. On PostgreSQL it also has the transaction ended as an orphan, if its
// connection may be lost.
func (s *backend) briefTx(ctx context.Context, fn func(*transaction) (commit bool, err error)) error {
	if s.dialect != PostgreSQL {
		return s.ownTx(ctx, fn)
	}
	var xid string // not in transaction.xid: without a handler, COMMIT needs no proof
	err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		if xid, err = readXID(private(t.ctx), t.tx, 0); err != nil {
			err = s.ownError(t, "", err)
		} else {
			commit, err = fn(t)
		}
		if !commit || err != nil {
			time.AfterFunc(cleanupTimeout, t.cancel) // the driver's ROLLBACK has no other time limit
		}
		return commit, err
	})
	if err != nil && !dberr.FromServer(err) {
		s.orphans.add(orphan{xid: xid})
	}
	return transientIfLocked(err)
}

// writeOne executes one statement on PostgreSQL without BEGIN and COMMIT, and calls row
// for each row that it returns. Unlike read, it leaves a server that accepts no writes.
//
// The statement has the session's isolation level. If a level above READ COMMITTED lets it
// fail, writeOne repeats it in a briefTx.
func (s *backend) writeOne(ctx context.Context, row func(*sql.Rows) error, text string, args ...any) error {
	if err := s.Validate(); err != nil {
		return err
	}
	conn, err := s.connect(ctx)
	if err != nil {
		return s.connectError(ctx, err)
	}
	t := &transaction{store: s, ctx: ctx, conn: conn}
	s.endOrphans(t)
	rows, err := conn.QueryContext(yekbar.Outside(ctx), s.sql.Rebind(text), args...)
	if err = each(rows, err, row); err != nil {
		err = t.explain(s.ownError(nil, s.sql.TableIn(text), err), s.classifyOutage(ctx, nil, err))
	}
	readOnly := t.isReadOnly(err)
	t.closeConn(readOnly)
	if readOnly {
		return readOnlyError(err)
	}
	if state, _ := sqlerror.State(err); state == dberr.NotSerializable {
		return s.briefTx(ctx, func(t *transaction) (bool, error) { return true, t.Query(row, text, args...) })
	}
	return transientIfLocked(err)
}

// transientIfLocked lets the caller try again at once after the session's lock_timeout.
func transientIfLocked(err error) error {
	if dberr.LockTimedOut(err) {
		return dberr.With(yekbar.ErrTransient, err)
	}
	return err
}
