// Package sqltext writes the parts of SQL that differ by database: the clock, times,
// durations and placeholders. MySQL gets the SQL of MariaDB.
//
// Write each placeholder as ?, and pass the whole text to [Number] or [Statement].
package sqltext

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/store/schema"
)

// Statement completes a statement that is written as one text, such as
//
//	SELECT COUNT(*) FROM {outbox_relays} WHERE seen_until > {now}
//
// It numbers the placeholders, and replaces {now} by [Now] and the name of each of Yekbar's
// tables by its full name.
func Statement(d schema.Dialect, names schema.Names, text string) string {
	pairs := []string{"{now}", Now(d)}
	for _, table := range append(schema.Tables(), schema.OutboxLocks) {
		pairs = append(pairs, "{"+table+"}", names.Table(d, table))
	}
	return Number(d, strings.NewReplacer(pairs...).Replace(text))
}

// Number replaces each ? by $1, $2 and so on for PostgreSQL, except in a quoted name.
func Number(d schema.Dialect, text string) string {
	if d != schema.PostgreSQL {
		return text
	}
	numbered, n, quoted := make([]byte, 0, len(text)+16), int64(0), false
	for _, c := range []byte(text) {
		quoted = quoted != (c == '"')
		if c == '?' && !quoted {
			n++
			numbered = strconv.AppendInt(append(numbered, '$'), n, 10)
		} else {
			numbered = append(numbered, c)
		}
	}
	return string(numbered)
}

// IsOwnTable is a condition on TABLE_NAME in the catalog of MariaDB or MySQL. Without it, a large
// database has more rows there than Vitess returns. The names must be valid.
func IsOwnTable(names schema.Names) string {
	var bare []string
	for _, table := range append(schema.Tables(), schema.OutboxLocks) {
		bare = append(bare, strings.ToLower(names.Bare(schema.MariaDB, table)))
	}
	return "LOWER(TABLE_NAME) IN ('" + strings.Join(bare, "', '") + "')"
}

// Marks returns n placeholders, separated by commas.
func Marks(n int) string { return strings.TrimSuffix(strings.Repeat("?, ", n), ", ") }

// Now is the time by the database's clock, in the form of the tables.
func Now(d schema.Dialect) string {
	switch d {
	case schema.PostgreSQL:
		return "pg_catalog.clock_timestamp()"
	case schema.MariaDB:
		return "UTC_TIMESTAMP(6)"
	}
	return "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"
}

// Later is Now plus a duration. Its placeholder takes the result of [Duration] or
// [DurationUp].
func Later(d schema.Dialect) string {
	switch d {
	case schema.PostgreSQL:
		return Now(d) + " + ?::pg_catalog.int8 * '1 microsecond'::pg_catalog.interval"
	case schema.MariaDB:
		return Now(d) + " + INTERVAL ? MICROSECOND"
	}
	return "strftime('%Y-%m-%dT%H:%M:%fZ', 'now', ?)"
}

// Earlier is a column's time less v. It has no placeholder.
func Earlier(d schema.Dialect, column string, v time.Duration) string {
	switch d {
	case schema.PostgreSQL:
		// Before PostgreSQL 15, a number within the quotes may have only 32 bits. That is 35 minutes.
		return fmt.Sprintf("%s - %d * interval '1 microsecond'", column, v.Microseconds())
	case schema.MariaDB:
		return fmt.Sprintf("%s - INTERVAL %d MICROSECOND", column, v.Microseconds())
	}
	return fmt.Sprintf("strftime('%%Y-%%m-%%dT%%H:%%M:%%fZ', %s, '%s')", column, Duration(d, -v))
}

// Once makes an expression with [Now] or [Later] fit for a comparison with an indexed column.
// PostgreSQL reads its clock again for each row, so it can't search an index for that time. But it
// evaluates a subquery only once.
func Once(d schema.Dialect, expression string) string {
	if d == schema.PostgreSQL {
		return "(SELECT " + expression + ")"
	}
	return expression
}

// Duration returns the argument for Later. It drops what is below a microsecond. For
// SQLite it rounds to the nearest millisecond.
func Duration(d schema.Dialect, v time.Duration) any {
	if d == schema.SQLite {
		return fmt.Sprintf("%+.3f seconds", v.Seconds())
	}
	return v.Microseconds()
}

// DurationUp is like Duration, but the result is never less than v.
func DurationUp(d schema.Dialect, v time.Duration) any {
	unit := time.Microsecond
	if d == schema.SQLite {
		unit = time.Millisecond
	}
	return Duration(d, (v + unit - 1).Truncate(unit))
}

// Time returns a time as an argument in the form of the tables. So a driver's settings
// for time zones don't matter.
func Time(d schema.Dialect, t time.Time) string {
	switch d {
	case schema.MariaDB:
		return t.UTC().Format("2006-01-02 15:04:05.000000")
	case schema.SQLite:
		return t.UTC().Format("2006-01-02T15:04:05.000Z")
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// Micros selects a time as microseconds since 1970, which every driver scans alike.
func Micros(d schema.Dialect, column string) string {
	switch d {
	case schema.PostgreSQL:
		return "(EXTRACT(EPOCH FROM " + column + ") * 1000000)::pg_catalog.int8"
	case schema.MariaDB:
		return "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', " + column + ")"
	}
	return "CAST(ROUND((julianday(" + column + ") - 2440587.5) * 86400000) AS INTEGER) * 1000"
}

// ForAnyEncoding returns the SQL of migrations in a form that every database accepts. A comment of
// migration 1 has a character that PostgreSQL refuses in LATIN1, and a released migration never changes.
func ForAnyEncoding(d schema.Dialect, migrations string) string {
	if d != schema.PostgreSQL {
		return migrations
	}
	return strings.Replace(migrations, "-- hold stands as base64:…", "-- hold stands as base64:...", 1)
}
