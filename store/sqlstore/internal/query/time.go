package query

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// Now is the time by the database's clock, in the form of the tables.
func (d Dialect) Now() string { return sqltext.Now(d.Kind) }

// Later is Now plus a duration. Its placeholder takes the result of Duration.
func (d Dialect) Later() string { return sqltext.Later(d.Kind) }

// Duration returns the argument for Later.
func (d Dialect) Duration(v time.Duration) any { return sqltext.Duration(d.Kind, v) }

// Clock is Now for a comparison with a column, or for a result that is scanned into
// an Instant. PostgreSQL evaluates it once for the whole statement, and so can use
// an index for the comparison.
func (d Dialect) Clock() string { return sqltext.Once(d.Kind, d.Now()) }

// TimeValue is a time as an argument, in the form of the tables. The driver's own
// settings for time zones don't matter.
func (d Dialect) TimeValue(t time.Time) any {
	switch {
	case t.IsZero():
		return nil
	case d.Kind == schema.PostgreSQL:
		return t
	}
	return sqltext.Time(d.Kind, t)
}

// Micros selects a time in a form that every driver scans alike: microseconds
// since 1970, and on SQLite the text of the table. Scan it into an Instant.
func (d Dialect) Micros(column string) string {
	if d.Kind == schema.SQLite {
		return column
	}
	return sqltext.Micros(d.Kind, column)
}

// FromMicros turns an expression for microseconds since 1970 into a time of the tables.
func (d Dialect) FromMicros(expression string) string {
	switch d.Kind {
	case schema.PostgreSQL:
		return "'epoch'::pg_catalog.timestamptz + " + expression + " * '1 microsecond'::pg_catalog.interval"
	case schema.MariaDB:
		return "TIMESTAMPADD(MICROSECOND, " + expression + ", CAST('1970-01-01' AS DATETIME(6)))"
	}
	return "strftime('%Y-%m-%dT%H:%M:%fZ', " + expression + " / 1000 / 1000.0, 'unixepoch')"
}
