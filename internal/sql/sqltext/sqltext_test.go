package sqltext

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/store/schema"
)

func TestStatement(t *testing.T) {
	const text = "SELECT '{a}' FROM {outbox_relays} WHERE seen_until > {now} AND name IN (?, ?)"
	for d, want := range map[schema.Dialect]string{
		schema.PostgreSQL: `SELECT '{a}' FROM "why? {now}"."outbox_relays" WHERE seen_until > pg_catalog.clock_timestamp() AND name IN ($1, $2)`,
		schema.MariaDB:    "SELECT '{a}' FROM `in_outbox_relays` WHERE seen_until > UTC_TIMESTAMP(6) AND name IN (?, ?)",
	} {
		if got := Statement(d, schema.Names{Schema: "why? {now}", Prefix: "in_"}, text); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", d, got, want)
		}
	}
}

func TestDurations(t *testing.T) {
	for _, c := range []struct {
		d         schema.Dialect
		v         time.Duration
		plain, up any
	}{
		{schema.PostgreSQL, 1, int64(0), int64(1)},
		{schema.MariaDB, time.Second, int64(1e6), int64(1e6)},
		{schema.SQLite, 0, "+0.000 seconds", "+0.000 seconds"},
		{schema.SQLite, 1100 * time.Microsecond, "+0.001 seconds", "+0.002 seconds"},
		{schema.SQLite, 1900 * time.Microsecond, "+0.002 seconds", "+0.002 seconds"},
	} {
		if plain, up := Duration(c.d, c.v), DurationUp(c.d, c.v); plain != c.plain || up != c.up {
			t.Errorf("%s, %v: got %v, and %v rounded up; want %v and %v", c.d, c.v, plain, up, c.plain, c.up)
		}
	}
}
