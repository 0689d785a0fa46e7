package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/trail"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Claim implements yekbar.OperatorStore.
func (s *Store) Claim(ctx context.Context, consumer, messageID string) (c yekbar.Claimed, err error) {
	err = checkClaims([]yekbar.Claim{{Consumer: consumer, MessageID: messageID}})
	if _, unresolved := s.unresolved.Load([2]string{consumer, messageID}); unresolved {
		err = errors.New("the last attempt lost its connection, and its handler may have ended the transaction; wait for the next attempt, which finds out")
	}
	found := false
	if err == nil {
		err = s.read(ctx, func(rows *sql.Rows) (err error) {
			found = true
			c, err = scanClaimed(rows)
			return err
		}, s.sql.readClaim, consumer, messageID)
	}
	if err == nil && !found {
		err = yekbar.ErrNoClaim
	}
	if err != nil {
		return yekbar.Claimed{}, fmt.Errorf("sqlstore: read the claim of message %q of consumer %q: %w", messageID, consumer, err)
	}
	return c, nil
}

// FindClaims implements yekbar.ClaimFinder. It reads all claims only if it can't jump from
// one scope and source to the next.
func (s *Store) FindClaims(ctx context.Context, consumer, id string) ([]string, error) {
	if id == "" {
		return nil, nil
	}
	var found []string
	find := func(keep func(messageID string) bool, from, where string, args ...any) error {
		return s.read(ctx, func(rows *sql.Rows) error {
			var messageID string
			err := rows.Scan(&messageID)
			if err == nil && keep(messageID) {
				found = append(found, messageID)
			}
			return err
		}, query.Clauses("SELECT message_id", "FROM "+from, where), args...)
	}
	layouts, err := trail.Layouts(ctx, s.Trail(), consumer)
	hasID := func(messageID string) bool {
		_, _, itsID := yekbar.SplitIdentity(messageID)
		return itsID == id
	}
	switch {
	case err != nil, !trail.Storable(id):
	case layouts[0].Complete:
		keys := []string{id} // it may be a hash
		for _, p := range layouts[0].Prefixes {
			keys = append(keys, p.Key(id))
		}
		among, ids := s.sql.Among(keys)
		err = find(hasID, s.sql.claims, query.OfConsumer+" AND "+among, append([]any{consumer}, ids...)...)
	default:
		end := s.sql.Ending("message_id", " "+id)
		err = find(hasID, s.sql.claims, query.OfConsumer+" AND (message_id = ? OR "+end+" = ? OR "+end+" = ?)", consumer, id, " "+id, "|"+id)
	}
	if err == nil {
		// Held messages are also found by the ID that they came with. Their
		// claim can have a hash in its place, or another identity.
		err = find(func(string) bool { return true }, s.sql.held, query.OfConsumer+" AND event_id = ?", consumer, schema.EncodeText(id))
	}
	if err != nil {
		return nil, fmt.Errorf("sqlstore: find the claims of message ID %q of consumer %q: %w", id, consumer, err)
	}
	slices.Sort(found)
	return slices.Compact(found), nil
}

// LastApplied implements yekbar.OperatorStore.
func (s *Store) LastApplied(ctx context.Context, consumer string) (time.Time, error) {
	var at query.Instant
	err := s.read(ctx, query.Into(&at), query.Clauses(
		"SELECT "+s.sql.Micros("MAX(processed_at)"),
		"FROM "+s.sql.claims,
		query.OfConsumer+" AND state = 'applied'",
	), consumer)
	if err != nil {
		return time.Time{}, fmt.Errorf("sqlstore: find the last applied message of consumer %q: %w", consumer, err)
	}
	return at.Time, nil
}
