package doctor

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/store/schema"
)

const (
	// oldTransaction is how long a transaction may be open before that is reported.
	oldTransaction = 5 * time.Minute
	// vacuumMend is followed by the names of tables.
	vacuumMend = "make sure that autovacuum runs and that no old transaction blocks it, or run VACUUM "
)

func (e *examination) postgresql() {
	var version, isolation, commit, fsync, fullPages string
	var storage string // of a server that doesn't keep its commits on its own disk
	if !e.ask("server", []any{&version, &isolation, &commit, &fsync, &fullPages, &storage}, `SELECT current_setting('server_version'), current_setting('default_transaction_isolation'),
		current_setting('synchronous_commit'), current_setting('fsync'), current_setting('full_page_writes'),
		CASE WHEN concat(current_setting('neon.tenant_id', true), current_setting('neon.timeline_id', true)) <> '' THEN 'Neon'
			WHEN to_regproc('aurora_version') IS NOT NULL THEN 'Aurora' ELSE '' END`) {
		return
	}
	e.ok("server", "PostgreSQL %s", version)
	e.judge(isolation != "read committed", "isolation", Warning,
		"set it to read committed for this role or database. If you need this level, keep it, and retry your own transactions (ClaimTx) after serialization failures",
		"default_transaction_isolation is %s; pgxstore's handlers use it unless Config.Isolation is set; sqlstore sets its own level", isolation)
	if commit == "off" { // see txsetting.DurableSQL
		commit = "on for Yekbar's commits"
	}
	switch {
	case storage != "": // its storage has the place of a synchronous standby, and the server's own disk is a cache
		e.judge(commit == "local", "durability", Warning, "set synchronous_commit to on for this role or database: a crash can lose acknowledged messages",
			"%s keeps commits in its own storage, without fsync; synchronous_commit is %s", storage, commit)
	case fsync == "off" || fullPages == "off":
		e.add("durability", Problem, "set both to on: a power cut can lose acknowledged messages, or the whole database", "fsync is %s, full_page_writes is %s", fsync, fullPages)
	default:
		e.ok("durability", "fsync is on, synchronous_commit is %s", commit)
	}
	if storage == "" {
		e.replication(commit)
	}
	if e.ProcessID != nil {
		e.pooler()
	} else {
		e.skipped("pooler", "run yekbar doctor", "only the command looks for a pooler")
	}
	e.oldestPostgreSQL()
	e.sizePostgreSQL()
}

// pooler checks whether a pooler such as PgBouncer is between this program and
// the server. A pooler tells the driver a process ID that it made up, which
// differs from that of the server process that runs the query.
func (e *examination) pooler() {
	conn, err := e.SQL.Conn(e.ctx)
	if err != nil {
		e.failed("pooler", err)
		return
	}
	var told uint32
	err = conn.Raw(func(raw any) (err error) {
		told, err = e.ProcessID(raw)
		return err
	})
	var answered uint32
	if err == nil {
		err = conn.QueryRowContext(e.ctx, "SELECT pg_catalog.pg_backend_pid()").Scan(&answered)
	}
	if cerr := conn.Close(); err == nil {
		err = cerr
	}
	switch {
	case err != nil:
		e.failed("pooler", err)
	case told == answered:
		e.ok("pooler", "none; this program is connected to the server itself")
	default:
		e.ok("pooler", "there is one, such as PgBouncer. pool_mode transaction and session work; statement doesn't. If the pooler doesn't support prepared statements, set pgx's query mode to cache_describe, exec or simple_protocol")
	}
}

func (e *examination) oldestPostgreSQL() {
	var pid sql.NullInt64
	var age sql.NullFloat64
	var state sql.NullString
	var hidden int // their backend_type is hidden too, but only clients have a database and a user
	if !e.ask("transactions", []any{&hidden}, `SELECT count(*) FROM pg_catalog.pg_stat_activity
		WHERE datid IS NOT NULL AND usesysid IS NOT NULL AND query = '<insufficient privilege>'`) {
		return
	}
	err := e.SQL.QueryRowContext(e.ctx, `SELECT pid, EXTRACT(epoch FROM clock_timestamp() - xact_start)::float8, state
		FROM pg_catalog.pg_stat_activity
		WHERE xact_start IS NOT NULL AND backend_type = 'client backend' AND pid <> pg_backend_pid()
		ORDER BY xact_start LIMIT 1`).Scan(&pid, &age, &state)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		e.failed("transactions", err)
		return
	}
	note := ""
	if hidden > 0 {
		note = " (among the sessions that this user sees)"
		e.skipped("transactions", "run yekbar doctor as a member of pg_read_all_stats", "this user can't see %s of other users", words.Plural(hidden, "session", "sessions"))
	}
	open := time.Duration(age.Float64 * float64(time.Second)).Round(time.Second)
	if !pid.Valid {
		e.ok("transactions", "no other transaction is open%s", note)
		return
	}
	mend := fmt.Sprintf("VACUUM can't remove rows that were deleted since it began, and its locks may block messages. "+
		"Unless it is a backup or a report that you need, end it: SELECT pg_terminate_backend(%d)", pid.Int64)
	e.judge(open > oldTransaction, "transactions", Warning, mend, "the oldest has been open for %v: process %d, %s%s", open, pid.Int64, state.String, note)
}

// sizePostgreSQL judges each table by itself. The outbox has a check of its own.
func (e *examination) sizePostgreSQL() {
	var size, live, dead int64
	var vacuumed sql.NullTime
	var bloated sql.NullString
	ok := e.ask("size", []any{&size, &live, &dead, &vacuumed, &bloated}, `SELECT
			coalesce(sum(pg_total_relation_size(relid)), 0)::bigint,
			coalesce(sum(n_live_tup), 0)::bigint,
			coalesce(sum(n_dead_tup) FILTER (WHERE relname <> $3), 0)::bigint,
			max(greatest(last_vacuum, last_autovacuum)) FILTER (WHERE relname = $2),
			string_agg(relname::text, ' ' ORDER BY n_dead_tup DESC) FILTER (WHERE relname <> $3 AND n_dead_tup > greatest(10000, n_live_tup / 2))
		FROM pg_catalog.pg_stat_user_tables WHERE schemaname = $1`, e.Names.SchemaName(), schema.ProcessedMessages, schema.OutboxMessages)
	if !ok {
		return
	}
	var tables []string
	for table := range strings.FieldsSeq(bloated.String) {
		tables = append(tables, e.Names.Table(e.Dialect, table))
	}
	e.judge(bloated.Valid, "size", Warning, vacuumMend+strings.Join(tables, ", "),
		"%s in about %d rows; %d old row versions outside the outbox wait for VACUUM; last VACUUM of the claims: %s", bytesText(size), live, dead, vacuumText(vacuumed))
}

func vacuumText(at sql.NullTime) string {
	if !at.Valid {
		return "never"
	}
	return at.Time.UTC().Format("2006-01-02 15:04 UTC")
}

// bytesText returns a size with its unit.
func bytesText(n int64) string {
	unit := []string{"bytes", "KiB", "MiB", "GiB", "TiB"}
	f, i := float64(n), 0
	for f >= 1024 && i < len(unit)-1 {
		f, i = f/1024, i+1
	}
	if i == 0 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%.1f %s", f, unit[i])
}
