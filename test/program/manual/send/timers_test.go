package send_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// Event is a station's reading, or its stop.
type Event struct {
	Session string `json:"session"`
	Stop    bool   `json:"stop"`
}

func closeIdle(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	_, err := tx.Exec(ctx, `UPDATE sessions SET state = 'idle' WHERE id = $1 AND state = 'open'`, m.OrderingKey)
	return err
}

func record(ctx context.Context, tx pgx.Tx, session, state string) error {
	_, err := tx.Exec(ctx, `
		INSERT INTO sessions AS s VALUES ($1, $2)
		ON CONFLICT (id) DO UPDATE SET state = $2 WHERE s.state <> 'stopped'`, session, state)
	return err
}

func TestTimers(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/send/timers.md")
	shop := manual.NewShop(t, page)
	app, source := shop.Service()
	page.Run("psql")

	idle := app.Timer("idle", closeIdle)

	handle := func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, e Event) error {
		if e.Stop {
			if err := idle.Cancel(ctx, tx, e.Session); err != nil {
				return err
			}
			return record(ctx, tx, e.Session, "stopped")
		}

		if err := idle.Set(ctx, tx, e.Session, 15*time.Minute, nil); err != nil {
			return err
		}
		return record(ctx, tx, e.Session, "open")
	}
	app.Consume("inventory", source, yekbar.JSON(handle))

	shop.Start(app)
	for range 4 {
		page.Run("go run ./send")
		yekbartest.Wait(t, app)
	}
	page.Run("yekbar parked list")
	page.Run("yekbar parked now")
	page.Await("psql")

	shop.Send("e5", `{"session": "s3"}`)
	yekbartest.Advance(t, 20*time.Minute, app)
	if rows := page.Must(`psql "$DATABASE_URL" -Atc "SELECT state FROM sessions WHERE id = 's3'"`); rows != "idle\n" {
		t.Errorf("after 20 minutes, session s3 is %q, want idle", rows)
	}
}
