package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestRelaysThroughPgBouncer runs three relays through a pooler in transaction mode.
// They must share the lanes, and keep the order of messages. A relay that should
// listen logs why it can't, and polls.
func TestRelaysThroughPgBouncer(t *testing.T) {
	t.Parallel()
	lease := servers.Lease(t, 2*time.Second) // relays share out their lanes when they renew it
	c, err := pgxpool.ParseConfig(servers.PgBouncer(t))
	if err != nil {
		t.Fatal(err)
	}
	c.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec
	pool, err := pgxpool.NewWithConfig(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	db, err := overPool(pool)
	if err != nil {
		t.Fatal(err)
	}
	if err := db.backend.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	to := siteNamed("HTTP").prepare(t, "")
	log := &lines{}
	config := func(name string) outbox.RelayConfig {
		return outbox.RelayConfig{Name: name, Listen: name == "c", Lease: lease, PollMax: 50 * time.Millisecond, Batch: 5, Logger: log.logger()}
	}
	publisher := siteNamed("HTTP").publisherTo(t, to)
	var stops []func()
	for _, name := range []string{"a", "b", "c"} {
		stops = append(stops, run(t, db, publisher, config(name)))
	}
	n := &numbering{db, to.topic, map[string]int{}}
	lanes := map[string]int{}
	share := func() bool {
		rows, err := pool.Query(t.Context(), "SELECT owner, count(*) FROM yekbar.outbox_lanes WHERE leased_until > now() GROUP BY owner")
		if err != nil {
			t.Fatal(err)
		}
		clear(lanes)
		var owner string
		var count int
		if _, err := pgx.ForEachRow(rows, []any{&owner, &count}, func() error { lanes[owner] = count; return nil }); err != nil {
			t.Fatal(err)
		}
		return len(lanes) == 3 && lanes["a"] >= 20 && lanes["b"] >= 20 && lanes["c"] >= 20
	}
	for range 10 {
		n.addEach(t, 30)
	}
	await.True(t, time.Minute, fmt.Sprintf("each relay has its share, of %v", lanes), share)
	for range 10 {
		n.addEach(t, 30)
	}
	drained(t, db)
	to.arrivals.check(t, n.count)
	for _, stop := range stops {
		stop() // the relay gives its lanes back
	}
	share()
	if len(lanes) > 0 {
		t.Errorf("after all relays have ended, these have lanes: %v", lanes)
	}
	if said := log.having("can't listen"); len(said) != 1 || !strings.Contains(said[0], "pooler") || !strings.Contains(said[0], "relay=c") {
		t.Errorf("the log about listening has %q", said)
	}
}
