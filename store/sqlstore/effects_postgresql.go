package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/sqlsize"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// planPostgreSQL plans a new effect with one statement. A handler often plans after an UPDATE,
// whose row stays locked until COMMIT. So each further statement would slow a busy row down.
//
// If the effect has a claim already, a second statement reads that claim.
func (s *txSession) planPostgreSQL(ctx context.Context, h *yekbar.HeldMessage, claim yekbar.Claim) (got yekbar.Claimed, failedTable string, err error) {
	if err := checkClaims([]yekbar.Claim{claim}); err != nil {
		return got, "", err
	}

	var at query.Instant
	text, args := s.planStatement(ctx, h, claim)
	err = sqlsize.ScanPostgreSQL(private(ctx), s.tx, &at, s.store.sql.Rebind(text), args...)

	switch {
	case errors.Is(err, sql.ErrNoRows):
		got, err = s.store.readOnePostgreSQL(private(ctx), s.tx, claim)
		return got, schema.ProcessedMessages, err
	case err != nil:
		// The statement writes several tables. Only the server knows which one has refused its row.
		return got, sqlerror.OwnTable(err), err
	}
	return yekbar.Claimed{Fresh: true, At: at.Time}, "", nil
}

// planStatement returns the statement of planPostgreSQL. Each of its parts reads the row of an
// earlier one, so PostgreSQL runs them in this order:
//
//  1. key_lock waits for the other transactions of the ordering key. Claim.Wait doesn't limit that.
//  2. claim inserts the claim, and limits its wait as claimOneTextPostgreSQL does.
//  3. held and the links insert their rows, but only if the claim is new. So the effect gets its
//     position after the lock was granted.
//
// For an old claim the statement returns no row, and lock_timeout stays set until
// readOnePostgreSQL.
func (s *txSession) planStatement(ctx context.Context, h *yekbar.HeldMessage, claim yekbar.Claim) (text string, args []any) {
	d := s.store.sql
	var parts []string
	add := func(name, statement string, partArgs ...any) {
		parts = append(parts, name+" AS (\n"+statement+"\n)")
		args = append(args, partArgs...)
	}

	// PostgreSQL never merges a part that calls a volatile function into the part that reads it.
	afterLock := ""
	if key := h.Message.OrderingKey; h.Ordered && key != "" {
		add("key_lock", "SELECT pg_catalog.pg_advisory_xact_lock(?::pg_catalog.int8)", s.lockNumber(key))
		afterLock = "\nFROM key_lock"
	}

	add("claim", `INSERT INTO `+d.claims+` (consumer_name, message_id, fingerprint, envelope, state)
SELECT ?::pg_catalog.text, ?::pg_catalog.text, ?::pg_catalog.bytea, ?::pg_catalog.bytea, CASE
  WHEN NOT `+txsetting.DurableSQL+` THEN NULL
  WHEN `+saveLockTimeout+` IS NULL THEN NULL
  WHEN pg_catalog.set_config('lock_timeout', ?::pg_catalog.text, true) IS NULL THEN NULL
  ELSE 'parked' END`+afterLock+`
ON CONFLICT (consumer_name, message_id) DO NOTHING
RETURNING processed_at, `+resetLockTimeout,
		claim.Consumer, claim.MessageID, query.BytesOrNull(claim.Fingerprint), query.BytesOrNull(claim.Envelope), lockTimeout(claim.Wait))

	held := s.store.heldRow(h, nil)
	add("held", query.Clauses(
		"INSERT INTO "+d.held+" ("+strings.Join(held.columns, ", ")+")",
		"SELECT "+strings.Join(held.values, ", "),
		"FROM claim",
	), held.args...)

	if s.store.cfg.Links {
		add("link", query.Clauses(
			"INSERT INTO "+d.Table(schema.MessageLinks)+" ("+query.LinkColumns+")",
			"SELECT "+typedLinkMarks,
			"FROM claim",
		), sqlvalue.EffectLink(ctx, h).Values()...)

		if links := sqlvalue.HeldKeyLinks(h); len(links) > 0 {
			rows, rowArgs := keyLinkRows(links, typedLinkMarks)
			add("key_links", query.Clauses(
				"INSERT INTO "+d.Table(schema.MessageLinks)+" ("+query.LinkColumns+")",
				"SELECT l.*",
				"FROM claim, (VALUES "+rows+") AS l",
			), rowArgs...)
		}
	}

	return query.Clauses("WITH "+strings.Join(parts, ",\n"), "SELECT "+d.Micros("processed_at"), "FROM claim"), args
}
