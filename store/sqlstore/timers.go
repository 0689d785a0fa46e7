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

	// The old row may be leased. Its worker finds another version, and leaves the timer alone.
	row := s.store.heldRow(h, nil)
	replace := []string{"owner = NULL"}
	for _, column := range row.columns {
		if column != "consumer_name" && column != "message_id" {
			replace = append(replace, column+" = "+d.NewValue(column))
		}
	}
	upsert := query.Clauses(row.insert(d.held, 1), d.OnConflict("consumer_name, message_id")+strings.Join(replace, ", "))
	if err := s.exec(ctx, upsert, row.args...); err != nil {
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
	d := s.store.sql

	// A DELETE alone would miss a timer that another transaction is setting for the first time.
	lock := d.upsertTimerClaim("message_id = " + d.NewValue("message_id"))
	for _, step := range []struct{ table, text string }{
		{schema.ProcessedMessages, lock},
		{schema.ProcessedMessages, query.Clauses("DELETE FROM "+d.claims, query.OfMessage+" AND state <> 'applied'")},
		{schema.HeldMessages, query.Clauses("DELETE FROM "+d.held, query.OfMessage)},
	} {
		if err := s.exec(ctx, step.text, consumer, messageID); err != nil {
			return s.failed(fmt.Sprintf("cancel timer %q of %q", messageID, consumer), step.table, err)
		}
	}
	return nil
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
