package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// ParkAll implements storage.Backend. It parks those of a consumer's messages that have no claim, in
// one transaction, and returns the old claims of the others. wait limits the wait for copies in flight.
func (s *backend) ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) (claimed []yekbar.Claimed, err error) {
	if len(messages) == 0 {
		return nil, nil
	}

	err = s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		claimed, err = t.parkAll(messages, wait)
		return true, err
	})
	if err != nil {
		return nil, fmt.Errorf("sqlstore: park %d messages of consumer %q: %w", len(messages), messages[0].Consumer, err)
	}
	return claimed, nil
}

func (t *transaction) parkAll(messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	claimed, err := t.claimToPark(messages, wait)
	if err != nil {
		return nil, err
	}

	var ids []string
	var rows []newRow
	for i, h := range messages {
		switch {
		case claimed[i].Fresh:
			ids = append(ids, h.MessageID)
			rows = append(rows, t.store.heldRow(h, nil))
		case h.Ordered && messageids.IsIgnored(claimed[i].Result):
			return nil, yekbar.ErrChanged
		}
	}
	if len(rows) == 0 {
		return claimed, nil
	}

	among, args := t.store.sql.Among(ids)
	deleteAttempts := query.Clauses("DELETE FROM "+t.store.sql.Table(schema.Attempts), "WHERE consumer_name = ? AND "+among)
	if err := t.Exec(deleteAttempts, append([]any{messages[0].Consumer}, args...)...); err != nil {
		return nil, err
	}
	return claimed, t.insertHeldRows(rows)
}

// claimToPark tries to write the claims of the messages, and returns the answers in their order.
func (t *transaction) claimToPark(messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	claims := make([]yekbar.Claim, len(messages))
	for i, h := range messages {
		claims[i] = claimOfHeld(h, wait)
	}

	// Two processes may park copies of the same messages. With one order, they can't deadlock.
	byID := func(claim yekbar.Claim, id string) int { return strings.Compare(claim.MessageID, id) }
	slices.SortFunc(claims, func(a, b yekbar.Claim) int { return byID(a, b.MessageID) })
	answers, err := t.claim(claims, yekbar.StateParked)
	if err != nil {
		return nil, err
	}

	claimed := make([]yekbar.Claimed, len(messages))
	for i, h := range messages {
		place, _ := slices.BinarySearchFunc(claims, h.MessageID, byID)
		claimed[i] = answers[place]
	}
	return claimed, nil
}

// insertHeldRows inserts rows of heldRow that have the same columns, in their order.
func (t *transaction) insertHeldRows(rows []newRow) error {
	table := t.store.sql.held
	if t.store.dialect != PostgreSQL {
		return t.insertAll(table, rows)
	}

	// PostgreSQL gets arrays, so that the text is the same for any number of rows. An array needs
	// the type of a missing value too, and only columns of bytes have a plain nil.
	lists := make([][]any, len(rows))
	for i, row := range rows {
		lists[i] = row.args
		for n, value := range row.args {
			if value == nil {
				lists[i][n] = []byte(nil)
			}
		}
	}

	insert := query.Clauses(
		"INSERT INTO "+table+" ("+strings.Join(rows[0].columns, ", ")+")",
		"SELECT "+strings.Join(rows[0].values, ", "),
	)
	return t.store.sql.ExecEach(t, insert, "", lists)
}
