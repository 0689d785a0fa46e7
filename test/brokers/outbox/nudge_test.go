package outbox

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

// TestNudgeTellsOtherProcesses calls Nudge after transactions that the store did not
// begin. A relay with a Store of its own, as in another process, must hear of them.
func TestNudgeTellsOtherProcesses(t *testing.T) {
	other, url := openShop(t)
	pool, err := pgxpool.New(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	store := pgxstore.New(pool, pgxstore.Config{Announce: true})
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	p := &sink{counts: map[string]int{}}
	run(t, other, p, outbox.RelayConfig{Listen: true, PollMin: time.Hour, PollMax: time.Hour})
	listens := func() bool {
		var n int
		err := pool.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'LISTEN%'").Scan(&n)
		return err == nil && n == 1
	}
	await.True(t, time.Minute, "the relay listens", listens)
	for n := range 3 {
		err := pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error { return box.Add(t.Context(), tx, &yekbar.Message{Topic: "orders"}) })
		if err != nil {
			t.Fatal(err)
		}
		box.Nudge()
		await.True(t, time.Minute, "the relay publishes the message", func() bool { return p.total() == n+1 })
	}
}
