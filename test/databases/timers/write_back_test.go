package timers_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// Each timer counts the closed sessions through a view, and inserts the next number.
func TestTimersThatFireTogetherMissNoRow(t *testing.T) {
	const timers, count = 40, "SELECT n FROM last_closed"
	eachStore(t, func(s *site) {
		s.execute("CREATE TABLE closed (n INT NOT NULL)", "CREATE VIEW last_closed AS SELECT count(*) AS n FROM closed")

		p := s.newProcess()
		idle := p.Timer("idle", func(ctx context.Context, tx any, _ *yekbar.Message) error {
			var row pgx.Row
			switch tx := tx.(type) {
			case pgx.Tx:
				row = tx.QueryRow(ctx, count)
			case *sql.Tx:
				row = tx.QueryRowContext(ctx, count)
			}

			var n int
			if err := row.Scan(&n); err != nil {
				return err
			}
			return exec(ctx, tx, "INSERT INTO closed VALUES (%d)", n+1)
		})
		s.run(p)

		for i := range timers {
			must.Succeed(s, p.commit(s.Context(), func(ctx context.Context, tx any) error {
				return idle.Set(ctx, tx, fmt.Sprint(i), time.Hour, nil)
			}))
		}
		yekbartest.Advance(s, time.Hour, p)

		if numbers := s.number("SELECT count(DISTINCT n) FROM closed"); numbers != timers {
			s.Errorf("%d timers have given out %d numbers", timers, numbers)
		}
		s.wantCalmLog()
	})
}
