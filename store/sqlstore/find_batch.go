package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/reports"
)

// A batchReader completes the trail.Reader of the package reports with the methods that need the backend.
type batchReader struct {
	reports.Trail
	s *backend
}

type claimsByKey = map[trail.ClaimKey]trail.Claim

func (r batchReader) Claims(ctx context.Context, keys []trail.ClaimKey) (claimsByKey, error) {
	lists := make([][]any, len(keys))
	for i, k := range keys {
		lists[i] = []any{k.Consumer, k.Key}
	}

	found := claimsByKey{}
	err := r.s.sql.Union(r.s.reader(ctx), func(rows *sql.Rows) error {
		var k trail.ClaimKey
		var c trail.Claim
		var result []byte
		err := rows.Scan(&k.Consumer, &k.Key, &c.State, &result)
		c.Ignored = messageids.IsIgnored(result)
		found[k] = c
		return err
	}, query.Clauses(
		"SELECT p.consumer_name, p.message_id, p.state, "+r.s.sql.FirstBytes("r.result", len(messageids.Ignored)),
		r.s.sql.from(),
		"WHERE p.consumer_name = ? AND p.message_id = ?",
	), lists)
	if err != nil {
		return nil, fmt.Errorf("sqlstore: read claims: %w", err)
	}
	return found, nil
}

func (r batchReader) ClaimsOnBeat(ctx context.Context, keys []trail.ClaimKey) (claimsByKey, error) {
	return r.s.sharedReads.claims.Ask(ctx, keys, r.claimsOfEach)
}

// claimsOfEach reads the claims of several callers, and gives each its own.
func (r batchReader) claimsOfEach(ctx context.Context, asked [][]trail.ClaimKey) ([]claimsByKey, error) {
	all, err := r.Claims(ctx, slices.Concat(asked...))
	if err != nil {
		return nil, err
	}

	answers := make([]claimsByKey, len(asked))
	for i, keys := range asked {
		answers[i] = claimsByKey{}
		for _, k := range keys {
			if c, exists := all[k]; exists {
				answers[i][k] = c
			}
		}
	}
	return answers, nil
}

func (r batchReader) KeysWithID(ctx context.Context, consumer, id string) ([]string, error) {
	keys, err := r.s.keysWithID(ctx, consumer, id)
	if err != nil {
		return nil, findError(consumer, id, err)
	}
	return keys, nil
}

func (r batchReader) HeldWithID(ctx context.Context, id string) ([]trail.ClaimKey, error) {
	found, err := query.All(r.s.reader(ctx), func(rows *sql.Rows) (k trail.ClaimKey, err error) {
		err = rows.Scan(&k.Consumer, &k.Key)
		return k, err
	}, query.Clauses("SELECT consumer_name, message_id", "FROM "+r.s.sql.held, "WHERE event_id = ?"), sqlvalue.EncodeText(id))
	if err != nil {
		return nil, fmt.Errorf("sqlstore: find the held messages with ID %q: %w", id, err)
	}
	return found, nil
}

func (r batchReader) Entries(ctx context.Context, consumer string, keys []string, take func(*yekbar.AuditEntry)) error {
	// The audit log has a long ID as a hash.
	asked := map[string]string{}
	for _, key := range keys {
		asked[key] = key
		asked[query.LoggedID(key)] = key
	}

	among, args := r.s.sql.Among(slices.Sorted(maps.Keys(asked)))
	err := r.s.read(ctx, func(rows *sql.Rows) error {
		var e yekbar.AuditEntry
		var hasDetail bool
		if err := rows.Scan(&e.ID, &e.Action, &e.MessageID, &e.Batch, &hasDetail); err != nil {
			return err
		}

		e.MessageID = asked[e.MessageID]
		if hasDetail {
			e.Detail = []byte{}
		}
		take(&e)
		return nil
	}, query.Clauses(
		"SELECT id, action, message_id, COALESCE(batch, ''), detail IS NOT NULL",
		"FROM "+r.s.sql.Table(schema.AuditLog),
		r.s.sql.ForceIndex("`message`"),
		query.OfConsumer+" AND "+among,
	), append([]any{consumer}, args...)...)
	if err != nil {
		return fmt.Errorf("sqlstore: read the audit entries of %d messages of consumer %q: %w", len(keys), consumer, err)
	}
	return nil
}

func (r batchReader) Untried(ctx context.Context, batch string, keys []string) ([]string, error) {
	among, args := r.s.sql.Among(keys)
	return r.s.untriedIDs(ctx, batch, among, args)
}
