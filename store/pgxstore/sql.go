package pgxstore

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/internal/storage/entitysql"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
	"github.com/yekbar-go/yekbar/store/schema"
)

// statements are the store's SQL statements, with the names of its tables. The
// comments list the parameters.
//
// A statement that claims does all of this, in this order:
//
//  1. It sets lock_timeout, which limits the wait for a copy in flight.
//  2. It takes an advisory lock whose key is the transaction's token. If the
//     connection is lost, the lock shows which backend to terminate.
//  3. It sets idle_in_transaction_session_timeout and statement_timeout, in case
//     this process vanishes. A shorter statement_timeout of the session stays.
//  4. It inserts the claims.
//  5. It sets lock_timeout back for the handler's statements, or to Claim.Yield.
//
// It returns a row for each new claim: the claim's number n, its time, and the
// transaction's ID. If no claim is new, claimAll and claimParked return one row
// whose n is NULL.
type statements struct {
	claim        string // consumer, ID, fingerprint, lock_timeout, idle timeout, token, envelope
	claimAll     string // the same, with arrays for the claims' values; yield
	claimPlain   string // as claim, for a message without BEGIN and COMMIT
	claimParked  string // consumer, ID, lock_timeout, idle timeout, token
	replaceClaim string // as claim; Claim.Replaces
	planEffect   string // heldArgs, lock_timeout, envelope; with links, effectLinkArgs
	markAndID    string // token, idle timeout, txsetting.IdleLimit for the statements
	fetch        string // consumer, ID
	fetchAll     string // the same as arrays
	setResult    string // consumer, ID, result
	setIgnored   string // as setResult; it also removes the envelope
	state        string // consumer, ID
	linkKeys     string // columnsOf key links

	raiseVersions string // entitysql.RaiseVersionsArgs

	hold            string // consumer, ID, state, fingerprint, the states of a claim that is replaced, envelope
	holdOverIgnored string // consumer, ID, state, fingerprint, messageids.Ignored, envelope
	holdRow         string // heldArgs

	// consumer, ID
	deleteClaim, deleteResult, deleteAttempts, deleteCalls, deleteParked string

	sessionTables []string // as the statements name them; see isOwn

	held    heldStatements
	effects effectStatements
	timers  timerStatements
	outbox  outboxStatements
}

const (
	// restoreLockTimeout sets lock_timeout back after a single claim that found a
	// duplicate. A new claim does that itself, in RETURNING.
	restoreLockTimeout = `SELECT ` + lockTimeoutBack
	lockTimeoutBack    = `set_config('lock_timeout', current_setting('yekbar.lock_timeout'), true)`

	// proof comes right before COMMIT, and proves that the handler has not ended
	// the transaction. It fails, with division_by_zero, if the transaction is not
	// the one that claimed, or if there is none.
	proof = `SELECT 1 / coalesce(pg_current_xact_id_if_assigned() = $1::text::xid8, false)::int`

	// xactStatus returns how a recent transaction ended. 'unknown' means that the
	// server has forgotten it. A server that took over after a failure may never
	// have had the transaction. pg_xact_status would fail for such an ID, but it
	// is 'aborted' here.
	xactStatus = `SELECT CASE
  WHEN $1::text::xid8 < pg_snapshot_xmax(pg_current_snapshot()) THEN coalesce(pg_xact_status($1::text::xid8), 'unknown')
  ELSE 'aborted'
END`

	// terminateBackend ends the backend that holds the advisory lock of a token.
	// pg_locks shows a key of type bigint in two halves, with objsubid 1.
	terminateBackend = `SELECT pg_terminate_backend(pid)
FROM pg_locks
WHERE locktype = 'advisory'
  AND objsubid = 1
  AND pid <> pg_backend_pid()
  AND granted
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND (classid::bigint << 32) | objid::bigint = $1::bigint`
)

func newStatements(n schema.Names, links bool) statements {
	table := func(name string) string { return n.Table(schema.PostgreSQL, name) }
	r := strings.NewReplacer(
		"{processed}", table(schema.ProcessedMessages),
		"{results}", table(schema.Results),
		"{held}", table(schema.HeldMessages),
		"{effects}", table(schema.EffectCalls),
		"{audit}", table(schema.AuditLog),
		"{installation}", table(schema.Installation),
		"{outbox}", table(schema.OutboxMessages),
		"{limit idle}", txsetting.LimitIdleSQL("$5"),
		"{limit statements}", txsetting.LimitStatementsSQL("$5"),
		"{links}", table(schema.MessageLinks),
	)
	deleteFrom := func(name string) string {
		return `DELETE FROM ` + table(name) + `
WHERE consumer_name = $1::text AND message_id = $2::text`
	}
	s := statements{
		// A transaction without claims takes only the steps 2 and 3, and returns its ID.
		markAndID: `SELECT pg_current_xact_id()::text
FROM pg_try_advisory_xact_lock($1::bigint)
WHERE ` + txsetting.LimitIdleSQL("$2") + ` IS NOT NULL
  AND ` + txsetting.LimitStatementsSQL("$3") + ` IS NOT NULL`,

		fetch: r.Replace(`SELECT 1::bigint, p.state, p.fingerprint, p.envelope, r.result, p.processed_at
FROM {processed} p
LEFT JOIN {results} r ON r.consumer_name = p.consumer_name AND r.message_id = p.message_id
WHERE p.consumer_name = $1::text AND p.message_id = $2::text`),

		// OFFSET 0 makes the planner look up each claim by its key. Otherwise it
		// may read the whole table, if its statistics are from an empty one.
		fetchAll: r.Replace(`SELECT c.n, f.state, f.fingerprint, f.envelope, f.result, f.processed_at
FROM unnest($1::text[], $2::text[]) WITH ORDINALITY AS c (consumer_name, message_id, n)
CROSS JOIN LATERAL (
  SELECT p.state, p.fingerprint, p.envelope, r.result, p.processed_at
  FROM {processed} p
  LEFT JOIN {results} r ON r.consumer_name = p.consumer_name AND r.message_id = p.message_id
  WHERE p.consumer_name = c.consumer_name AND p.message_id = c.message_id
  OFFSET 0
) f`),

		setResult: r.Replace(`INSERT INTO {results} AS r (consumer_name, message_id, result)
VALUES ($1, $2, $3)
ON CONFLICT (consumer_name, message_id) DO UPDATE
SET result = excluded.result`),

		state: r.Replace(`SELECT state
FROM {processed}
WHERE consumer_name = $1 AND message_id = $2`),

		// An applied claim becomes a held one only if the handler ended its
		// transaction: then the claim stands for half a change.
		hold: r.Replace(`INSERT INTO {processed} AS p (consumer_name, message_id, state, fingerprint, envelope)
VALUES ($1::text, $2::text, $3::text, $4::bytea, $6::bytea)
ON CONFLICT (consumer_name, message_id) DO UPDATE
SET state = excluded.state, fingerprint = excluded.fingerprint, envelope = excluded.envelope, processed_at = clock_timestamp()
WHERE p.state = ANY ($5::text[])`),

		holdOverIgnored: r.Replace(`WITH ignored AS (
  DELETE FROM {results}
  WHERE consumer_name = $1::text AND message_id = $2::text AND position($5::bytea IN result) = 1
  RETURNING 1
)
UPDATE {processed}
SET state = $3::text, fingerprint = $4::bytea, envelope = $6::bytea, processed_at = clock_timestamp()
FROM ignored
WHERE consumer_name = $1::text AND message_id = $2::text`),

		raiseVersions: entitysql.RaiseVersionsSQL(n),

		holdRow:  r.Replace(insertHeld("")),
		linkKeys: r.Replace(insertKeyLinks(1)),

		deleteClaim:    deleteFrom(schema.ProcessedMessages),
		deleteResult:   deleteFrom(schema.Results),
		deleteAttempts: deleteFrom(schema.Attempts),
		deleteCalls:    deleteFrom(schema.EffectCalls),
		deleteParked: r.Replace(`DELETE FROM {held} h
WHERE consumer_name = $1::text AND message_id = $2::text AND ` + isParked + `
RETURNING ` + scannedHeldColumns),

		held:    newHeldStatements(r),
		effects: newEffectStatements(r),
		timers:  newTimerStatements(r),
		outbox:  newOutboxStatements(r, links),
	}
	s.setIgnored = r.Replace(`WITH dropped AS (
  UPDATE {processed}
  SET envelope = NULL
  WHERE consumer_name = $1 AND message_id = $2 AND envelope IS NOT NULL
)
`) + s.setResult

	for _, name := range sessionTables {
		s.sessionTables = append(s.sessionTables, table(name))
	}
	s.setClaims(r, links)
	return s
}

// isParked is the condition for a held message that is looked up by its ID. With state =
// 'parked', PostgreSQL may choose the index of due messages while its statistics don't know
// of a backlog. It would then read all parked messages for each one.
const isParked = `state <> 'dead'`

// setClaims sets the statements that claim.
func (s *statements) setClaims(r *strings.Replacer, links bool) {
	const (
		// insert is one claim. It changes the settings in a value that it
		// inserts. CASE tests its conditions in order (section 4.2.14 of the
		// manual), and none of those with NULL is ever true: they are there for
		// their effects.
		insert = `INSERT INTO {processed} (consumer_name, message_id, state, fingerprint, envelope)
VALUES (
  $1::text,
  $2::text,
  CASE
    WHEN set_config('yekbar.lock_timeout', current_setting('lock_timeout'), true) IS NULL THEN NULL
    WHEN set_config('lock_timeout', $4::text, true) IS NULL THEN NULL
    WHEN pg_try_advisory_xact_lock($6::bigint) IS NULL THEN NULL
    WHEN {limit idle} IS NULL THEN NULL
    WHEN {limit statements} IS NULL THEN NULL
    ELSE 'applied'
  END,
  $3::bytea,
  $7::bytea
)`

		// onConflict names the claims' primary key. Only its violation means
		// "duplicate". The violation of another key, such as a trigger's, is an
		// error.
		onConflict = `
ON CONFLICT (consumer_name, message_id) DO NOTHING`
	)

	// A duplicate returns no row, and leaves lock_timeout to restoreLockTimeout.
	s.claim = r.Replace(insert + onConflict + `
RETURNING 1::bigint, processed_at, pg_current_xact_id_if_assigned()::text, ` + lockTimeoutBack)

	// Without ON CONFLICT a duplicate fails with 23505 (unique_violation), and
	// the server skips the statements that follow. isClaimKey checks that the key
	// was the claims'. If a trigger swallowed the claim, "at" is NULL, and the
	// division by zero fails with 22012. The transaction's ID is not needed, and
	// is 0.
	s.claimPlain = r.Replace(`WITH ins AS (
` + insert + `
RETURNING processed_at, ` + lockTimeoutBack + `
)
SELECT (1 / (at IS NOT NULL)::int)::bigint, at, '0', NULL
FROM (SELECT (SELECT processed_at FROM ins) AS at OFFSET 0) ins`)

	// Other claims change the settings in a part of their own, st. The claiming
	// part reads from it, so PostgreSQL executes st first. OFFSET 0 makes the
	// inner SELECT read the old values before the outer one changes them. The
	// final SELECT reads both parts, so it comes last, and sets lock_timeout
	// back.
	settings := func(lockTimeout, idleTimeout, token string) string {
		return `WITH st AS MATERIALIZED (
  SELECT
    o.lock,
    set_config('lock_timeout', ` + lockTimeout + `::text, true),
    pg_try_advisory_xact_lock(` + token + `::bigint),
    ` + txsetting.LimitIdleSQL(idleTimeout) + `,
    ` + txsetting.LimitStatementsSQL(idleTimeout) + `
  FROM (
    SELECT current_setting('lock_timeout') AS lock
    OFFSET 0
  ) o
),
`
	}
	answer := func(lockTimeout string) string {
		return `
SELECT ins.n, ins.processed_at, pg_current_xact_id_if_assigned()::text, set_config('lock_timeout', ` + lockTimeout + `, true)
FROM st
LEFT JOIN ins ON true`
	}
	// The handlers of a batch get Claim.Yield, unless the session's limit is shorter.
	const yield = `CASE
  WHEN $8::text = '0' OR st.lock::interval BETWEEN '1 ms' AND ($8::text || ' ms')::interval THEN st.lock
  ELSE $8::text
END`

	// The claims are inserted in the order of their keys. So two transactions
	// with the same messages can't deadlock.
	s.claimAll = r.Replace(settings("$4", "$5", "$6") + `c AS MATERIALIZED (
  SELECT *
  FROM unnest($1::text[], $2::text[], $3::bytea[], $7::bytea[]) WITH ORDINALITY AS c (consumer_name, message_id, fingerprint, envelope, n)
),
new AS (
  INSERT INTO {processed} (consumer_name, message_id, state, fingerprint, envelope)
  SELECT c.consumer_name, c.message_id, 'applied', c.fingerprint, c.envelope
  FROM st, c
  ORDER BY c.consumer_name COLLATE "C", c.message_id COLLATE "C"` + onConflict + `
  RETURNING consumer_name, message_id, processed_at
),
ins AS MATERIALIZED (
  SELECT c.n, new.processed_at
  FROM new
  JOIN c ON c.consumer_name = new.consumer_name AND c.message_id = new.message_id
)` + answer(yield))

	s.claimParked = r.Replace(settings("$3", "$4", "$5") + `ins AS (
  UPDATE {processed}
  SET state = 'applied', processed_at = clock_timestamp()
  FROM st
  WHERE consumer_name = $1::text AND message_id = $2::text AND state = 'parked'
  RETURNING 1::bigint AS n, processed_at
)` + answer("st.lock"))

	// Of several copies, only the one that deletes the ignored message's result gets the claim.
	s.replaceClaim = r.Replace(settings("$4", "$5", "$6") + `ignored AS (
  DELETE FROM {results}
  USING st
  WHERE consumer_name = $1::text AND message_id = $2::text AND result = $8::bytea
  RETURNING 1
),
ins AS (
  UPDATE {processed}
  SET fingerprint = $3::bytea, envelope = $7::bytea, processed_at = clock_timestamp()
  FROM ignored
  WHERE consumer_name = $1::text AND message_id = $2::text
  RETURNING 1::bigint AS n, processed_at
)` + answer("st.lock"))

	link := ""
	if links {
		link = effectLink(23)
	}
	// A planned effect is a parked message with a claim of its own. Its
	// transaction has a token and an idle timeout already, or is not the store's.
	// Without a token the statement takes no advisory lock.
	s.planEffect = r.Replace(settings("$21", "'0'", "NULL") + `ins AS (
  INSERT INTO {processed} (consumer_name, message_id, state, fingerprint, envelope)
  SELECT $1::text, $2::text, $3::text, $20::bytea, $22::bytea
  FROM st` + onConflict + `
  RETURNING 1::bigint AS n, processed_at
),
held AS (
` + insertHeld("FROM ins") + `
)` + link + answer("st.lock"))
}

// xidText returns a transaction's ID (xid8) as text, which every query mode can
// encode.
func xidText(xid uint64) string { return strconv.FormatUint(xid, 10) }

func scanXID(row pgx.CollectableRow) (xid uint64, err error) {
	var text string
	if err := row.Scan(&text); err != nil {
		return 0, err
	}
	if xid, err = strconv.ParseUint(text, 10, 64); err != nil {
		return 0, fmt.Errorf("transaction ID %q: %w", text, err)
	}
	return xid, nil
}
