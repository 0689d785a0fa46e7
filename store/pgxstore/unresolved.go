package pgxstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
)

// unresolved remembers transactions whose outcome is unknown because the handler
// used Conn.
//
// Such a handler may commit by itself, unseen, and begin another transaction. If
// the connection is then lost before the store's COMMIT, the database has a claim
// for half a change. The message must not count as a duplicate then. So the
// message's next transaction asks the database how the earlier one ended. If it
// was committed, the store remembers it until the message is dead.
//
// This is only in memory, because the connection is lost. So another process, or this one after
// a restart, takes the message for a duplicate. A handler must never commit through Conn.
//
// A COMMIT of the store that got no answer is not remembered here. If it succeeded, it stored
// the whole change; see commit.go.
type unresolved struct {
	mu   sync.Mutex
	xids map[messageKey]uint64 // the IDs of the transactions
}

type messageKey struct{ consumer, messageID string }

func (u *unresolved) add(claims []yekbar.Claim, xid uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.xids == nil {
		u.xids = map[messageKey]uint64{}
	}
	for _, c := range claims {
		u.xids[messageKey{c.Consumer, c.MessageID}] = xid
	}
}

// of returns the ID of a message's unresolved transaction, or 0.
func (u *unresolved) of(consumer, messageID string) (xid uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.xids[messageKey{consumer, messageID}]
}

func (u *unresolved) forget(consumer, messageID string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.xids, messageKey{consumer, messageID})
}

// resolveEarlier asks how the unresolved transactions of t's messages ended. It returns a
// *yekbar.BoundaryError if a handler had committed by itself.
func (t *transaction) resolveEarlier(ctx context.Context) error {
	unresolved := &t.store.unresolved
	for i, c := range t.claimer.claims {
		xid := unresolved.of(c.Consumer, c.MessageID)
		if xid == 0 {
			continue
		}

		// If the claim is new again, the earlier transaction was rolled back.
		if t.claimer.claimed[i].Fresh {
			unresolved.forget(c.Consumer, c.MessageID)
			continue
		}

		status, err := t.statusOf(ctx, xid)
		if err != nil {
			return statementError(ctx, fmt.Sprintf("ask how the last transaction of message %q ended", c.MessageID), err)
		}
		if status == "aborted" {
			// The stored claim is from another process, so the message is a true duplicate.
			unresolved.forget(c.Consumer, c.MessageID)
			continue
		}

		// The store sent no COMMIT, yet the server knows of no rollback. So the claim may stand
		// for half a change.
		boundary := &yekbar.BoundaryError{What: outsideTx, Escaped: true}
		if len(t.claimer.claims) == 1 {
			return boundary
		}
		return &yekbar.BatchError{Index: i, Err: boundary}
	}
	return nil
}

// statusOf asks the server how another transaction ended; see xactStatus.
func (t *transaction) statusOf(ctx context.Context, xid uint64) (string, error) {
	rows, err := t.conn.Query(ctx, xactStatus, xidText(xid))
	if err != nil {
		return "", err
	}
	return pgx.CollectExactlyOneRow(rows, pgx.RowTo[string])
}

var errUnresolved = errors.New("pgxstore: the outcome of its last transaction is unknown: the handler had used Conn, and the connection was lost; the next delivery finds out")
