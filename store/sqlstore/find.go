package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Claim implements storage.Backend.
func (s *backend) Claim(ctx context.Context, consumer, messageID string) (c yekbar.Claimed, err error) {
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

// FindClaims implements storage.Backend. It reads all claims only if it can't jump from
// one scope and source to the next.
func (s *backend) FindClaims(ctx context.Context, consumer, id string) ([]string, error) {
	if id == "" {
		return nil, nil
	}
	found, err := s.keysWithID(ctx, consumer, id)
	if err != nil {
		return nil, findError(consumer, id, err)
	}

	// Held messages are also found by the ID that they came with. Their
	// claim can have a hash in its place, or another identity.
	held, err := query.Column[string](s.reader(ctx),
		query.Clauses("SELECT message_id", "FROM "+s.sql.held, query.OfConsumer+" AND event_id = ?"), consumer, sqlvalue.EncodeText(id))
	if err != nil {
		return nil, findError(consumer, id, err)
	}

	found = append(found, held...)
	slices.Sort(found)
	return slices.Compact(found), nil
}

func findError(consumer, id string, err error) error {
	return fmt.Errorf("sqlstore: find the claims of message ID %q of consumer %q: %w", id, consumer, err)
}

// keysWithID returns the keys of a consumer's claims that have a bare ID.
func (s *backend) keysWithID(ctx context.Context, consumer, id string) ([]string, error) {
	layouts, err := trail.Layouts(ctx, s.Trail(), consumer)
	if err != nil || !trail.Storable(id) {
		return nil, err
	}

	end := s.sql.Ending("message_id", " "+id)
	mayHaveID, args := "(message_id = ? OR "+end+" = ? OR "+end+" = ?)", []any{id, " " + id, "|" + id}
	if layouts[0].Complete {
		keys := []string{id} // it may be a hash
		for _, p := range layouts[0].Prefixes {
			keys = append(keys, p.Key(id))
		}
		mayHaveID, args = s.sql.Among(keys)
	}

	found, err := query.Column[string](s.reader(ctx),
		query.Clauses("SELECT message_id", "FROM "+s.sql.claims, query.OfConsumer+" AND "+mayHaveID), append([]any{consumer}, args...)...)
	return slices.DeleteFunc(found, func(key string) bool {
		_, _, itsID := yekbar.SplitIdentity(key)
		return itsID != id
	}), err
}

// LastApplied implements storage.Backend.
func (s *backend) LastApplied(ctx context.Context, consumer string) (time.Time, error) {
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
