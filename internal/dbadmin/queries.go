package dbadmin

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/store/schema"
)

// Now returns the time of the database's clock. For a store without SQL, whose DB is
// zero, it returns the time of this process.
func (db DB) Now(ctx context.Context) (time.Time, error) {
	if db.SQL == nil {
		return time.Now().UTC(), nil
	}
	query := map[schema.Dialect]string{
		schema.PostgreSQL: "SELECT CAST(EXTRACT(epoch FROM pg_catalog.clock_timestamp()) * 1000000 AS bigint)",
		schema.MariaDB:    "SELECT CAST(TIMESTAMPDIFF(MICROSECOND, '1970-01-01 00:00:00', UTC_TIMESTAMP(6)) AS SIGNED)",
		schema.SQLite:     "SELECT CAST(ROUND((julianday('now') - 2440587.5) * 86400000) AS INTEGER) * 1000",
	}[db.Dialect]
	var us int64
	if err := db.SQL.QueryRowContext(ctx, query).Scan(&us); err != nil {
		return time.Time{}, fmt.Errorf("ask the database for its time: %w", err)
	}
	return time.UnixMicro(us).UTC(), nil
}

// TimeText returns a time as the column processed_at has it.
func TimeText(d schema.Dialect, t time.Time) string {
	switch d {
	case schema.MariaDB:
		return t.UTC().Format("2006-01-02 15:04:05.000000")
	case schema.SQLite:
		return t.UTC().Format("2006-01-02T15:04:05.000Z")
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// CountApplied counts the claims of messages that a consumer applied before a time.
// It reads all of the consumer's claims, because claims have no index by time.
func (db DB) CountApplied(ctx context.Context, consumer string, before time.Time) (n int64, err error) {
	where := " WHERE consumer_name = ? AND state = 'applied' AND processed_at < ?"
	if db.Dialect == schema.PostgreSQL {
		where = " WHERE consumer_name = $1::text AND state = 'applied' AND processed_at < $2::timestamptz"
	}
	err = db.SQL.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+db.Names.Table(db.Dialect, schema.ProcessedMessages)+where, consumer, TimeText(db.Dialect, before)).Scan(&n)
	return n, err
}

// FormerNames returns the names that were renamed to consumer.
func (db DB) FormerNames(ctx context.Context, consumer string) (former []string, err error) {
	where := " WHERE renamed_to = ?"
	if db.Dialect == schema.PostgreSQL {
		where = " WHERE renamed_to = $1::text"
	}
	rows, err := db.SQL.QueryContext(ctx, "SELECT consumer_name FROM "+db.Names.Table(db.Dialect, schema.Consumers)+where, consumer)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, err
		}
		former = append(former, name)
	}
	return former, rows.Err()
}
