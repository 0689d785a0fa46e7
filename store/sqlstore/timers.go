package sqlstore

import (
	"context"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// SetTimer implements storage.Session.
func (s *txSession) SetTimer(ctx context.Context, h *yekbar.HeldMessage) error {
	if err := s.keepOnOneShard(ctx); err != nil {
		return err
	}
	defer s.ownRole(ctx)()
	what := fmt.Sprintf("set timer %q of %q", h.MessageID, h.Consumer)
	d := s.store.sql

	park := "state = 'parked', processed_at = " + d.Now()
	if err := s.exec(ctx, d.upsertTimerClaim(park), h.Consumer, h.MessageID); err != nil {
		return s.failed(what, schema.ProcessedMessages, err)
	}
	if err := s.upsertTimer(ctx, h); err != nil {
		return s.failed(what, schema.HeldMessages, err)
	}
	return nil
}

// CancelTimer implements storage.Session.
func (s *txSession) CancelTimer(ctx context.Context, consumer, messageID string) error {
	if err := s.keepOnOneShard(ctx); err != nil {
		return err
	}
	defer s.ownRole(ctx)()
	what := fmt.Sprintf("cancel timer %q of %q", messageID, consumer)
	d := s.store.sql

	// A DELETE alone would miss a timer that another transaction is setting for the first time.
	lock := d.upsertTimerClaim("message_id = " + d.NewValue("message_id"))
	deleteClaim := query.Clauses("DELETE FROM "+d.claims, query.OfMessage+" AND state <> 'applied'")
	for _, text := range []string{lock, deleteClaim} {
		if err := s.exec(ctx, text, consumer, messageID); err != nil {
			return s.failed(what, schema.ProcessedMessages, err)
		}
	}

	if err := s.deleteTimer(ctx, consumer, messageID); err != nil {
		return s.failed(what, schema.HeldMessages, err)
	}
	return nil
}

// upsertTimer writes the row of a timer whose claim is locked. The old row may be leased. Its
// worker then finds another version, and leaves the timer alone.
func (s *txSession) upsertTimer(ctx context.Context, h *yekbar.HeldMessage) error {
	d, row := s.store.sql, s.store.heldRow(h, nil)

	replace := []string{"owner = NULL"}
	for _, column := range row.columns {
		if column != "consumer_name" && column != "message_id" {
			replace = append(replace, column+" = "+d.NewValue(column))
		}
	}

	upsert := query.Clauses(row.insert(d.held, 1), d.OnConflict("consumer_name, message_id")+strings.Join(replace, ", "))
	return s.exec(ctx, upsert, row.args...)
}

// deleteTimer deletes the row of a timer whose claim is locked, if there is one.
//
// On MariaDB and MySQL it first writes that row. From REPEATABLE READ on, which is their default,
// a DELETE of a missing row locks the gap between its neighbours. Other timers and effects could
// not be stored there until the transaction ends. A SELECT can't tell whether the row is missing:
// it would read an old snapshot, or lock the gap too.
func (s *txSession) deleteTimer(ctx context.Context, consumer, messageID string) error {
	if s.store.dialect == MariaDB {
		empty := &yekbar.HeldMessage{Consumer: consumer, MessageID: messageID, State: yekbar.StateParked, Reason: yekbar.ReasonTimer}
		if err := s.upsertTimer(ctx, empty); err != nil {
			return err
		}
	}

	_, err := s.store.execIn(ctx, s.tx, s.store.sql.deleteHeld, consumer, messageID)
	return err
}

// upsertTimerClaim inserts a parked claim. If the timer has a claim, it makes the assignments set
// instead. In both cases the claim is locked.
func (s statements) upsertTimerClaim(set string) string {
	return query.Clauses(
		"INSERT INTO "+s.claims+" (consumer_name, message_id, state)",
		"VALUES (?, ?, 'parked')",
		s.OnConflict("consumer_name, message_id")+set,
	)
}
