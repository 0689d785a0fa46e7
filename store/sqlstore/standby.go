package sqlstore

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

var _ yekbar.StandbyStore = (*backend)(nil)

// standbyMemory is how long the store believes that there is no synchronous standby. It is
// shorter than commitTimeout, so a new one is known before a COMMIT gives up waiting for it.
const standbyMemory = 10 * time.Second

// noteStandby remembers an answer to query.HasStandby.
func (s *backend) noteStandby(has bool) {
	if until := time.Now().Add(standbyMemory); !has {
		s.noStandbyUntil.Store(&until)
	}
}

// AwaitStandby implements yekbar.StandbyStore. It takes the weakest lock on the claims. That
// is a write to the log, so the statement's own COMMIT waits for the standby.
func (s *backend) AwaitStandby(ctx context.Context, claims []yekbar.Claim) error {
	if until := s.noStandbyUntil.Load(); s.dialect != PostgreSQL || len(claims) == 0 || (until != nil && time.Now().Before(*until)) {
		return nil
	}
	ids := make([]string, len(claims))
	for i, c := range claims {
		ids[i] = c.MessageID
	}
	list, err := json.Marshal(ids)
	if err != nil {
		return err
	}
	has, locked := false, 0
	err = s.read(ctx, query.Into(&has, &locked), query.Clauses(
		"SELECT "+query.HasStandby+", pg_catalog.count(*)",
		"FROM (",
		"  SELECT FROM "+s.sql.claims,
		"  WHERE "+query.HasStandby+" AND consumer_name = ?",
		"    AND message_id = ANY (ARRAY(SELECT pg_catalog.json_array_elements_text(?::pg_catalog.text::pg_catalog.json)))",
		"  FOR KEY SHARE",
		") locked",
	), claims[0].Consumer, string(list))
	switch {
	case dberr.ContextErr(ctx) != nil: // even without an error: the server reports a cancelled wait as a success
		return fmt.Errorf("sqlstore: %w: the message has a claim, but the server has not confirmed in time that a synchronous standby has it too; run yekbar doctor: %w", yekbar.ErrUnavailable, dberr.ContextErr(ctx))
	case err != nil:
		return fmt.Errorf("sqlstore: wait for the synchronous standby: %w", dberr.With(s.classifyOutage(ctx, nil, err), err))
	case has && locked < len(claims): // perhaps this server was the standby a moment ago
		return errClaimGone
	}
	s.noteStandby(has)
	return nil
}
