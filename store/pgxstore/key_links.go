package pgxstore

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// With Config.Links, a message with an ordering key or a subject gets links that lead from their
// hashes to it. Those of a claim are inserted by a statement of their own, which is sent together
// with COMMIT. Those of an effect or an outbox message are part of the statement that adds it.

// insertKeyLinks returns the statement whose parameters begin at first, and are columnsOf the links.
func insertKeyLinks(first int) string {
	return `INSERT INTO {links} (` + linkColumns + `)
SELECT *
FROM unnest(` + linkParameters(first, "[]") + `)`
}

// queueKeyLinks queues the statement that inserts links, if there are any. The caller has set
// Yekbar's own role.
func (se *session) queueKeyLinks(ctx context.Context, links []sqlvalue.KeyLink) error {
	if len(links) == 0 {
		return nil
	}
	err := queue(ctx, se.tx, se.s.sql.linkKeys, columnsOf(links)...)
	return statementError(ctx, "record the keys of messages (Config.Links)", err)
}

// linkKeys queues the key links of the new claims, after the handler has succeeded.
func (t *transaction) linkKeys(ctx context.Context, claims []yekbar.Claim) error {
	var links []sqlvalue.KeyLink
	for _, i := range t.fresh {
		if !t.tx.hasUndone(claims[i]) {
			links = append(links, sqlvalue.ClaimKeyLinks(claims[i])...)
		}
	}
	if len(links) == 0 {
		return nil
	}

	se := &session{t.store, &t.tx}
	restoreRole := se.ownRole(ctx)
	defer restoreRole()
	return se.queueKeyLinks(ctx, links)
}

// hasUndone reports whether session.Undoable has taken a claim out of the transaction.
func (tx *handlerTx) hasUndone(c yekbar.Claim) bool {
	if tx.lock() != nil {
		return false
	}
	defer tx.mu.Unlock()
	return slices.ContainsFunc(tx.claimDeletions, func(deletion queued) bool {
		return deletion.args[0] == c.Consumer && deletion.args[1] == c.MessageID
	})
}

// withKeyLinks puts the statement that inserts the key links of a claim before the statements of a
// single round trip. There no statement of the handler can have changed the role.
func (s *backend) withKeyLinks(c yekbar.Claim, statements []queued) ([]queued, error) {
	links := sqlvalue.ClaimKeyLinks(c)
	if len(links) == 0 {
		return statements, nil
	}

	q, err := s.newQueued(0, yekbar.Statement{SQL: s.sql.linkKeys, Args: columnsOf(links)})
	q.own = true
	return slices.Insert(statements, 0, q), err
}
