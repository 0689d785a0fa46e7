package outbox

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestSettledAgain lets a call of Settle fail, and calls it again with the same
// results. None of them may count as lost.
func TestSettledAgain(t *testing.T) {
	for _, d := range databases {
		var beside func(url string) (*sql.DB, error)
		table := "yekbar_outbox_messages"
		switch d.name {
		case "PostgreSQL":
			table = "yekbar.outbox_messages"
			beside = func(url string) (*sql.DB, error) {
				stdlib.GetDefaultDriver()
				return sql.Open("pgx", url)
			}
		case "MariaDB", "MySQL":
			beside = func(url string) (*sql.DB, error) {
				c, err := servers.MariaDBConfig(url)
				if err != nil {
					return nil, err
				}
				connector, err := mysql.NewConnector(c)
				return sql.OpenDB(connector), err
			}
		default: // SQLite has one writer, so that no other transaction can interfere
			continue
		}
		t.Run(d.name, func(t *testing.T) {
			longOnMySQL(t, d.name)
			url := d.url(t)
			db, err := d.open(url)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(db.close)
			if err := db.backend.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := db.add(t.Context(), true, &yekbar.Message{Topic: "sent"}, &yekbar.Message{Topic: "refused", OrderingKey: "k"}); err != nil {
				t.Fatal(err)
			}
			q := db.queue()
			leases, err := q.Lease(t.Context(), "relay", nil, time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			page, err := q.Next(t.Context(), leases.Lanes, 0, 10)
			if err != nil {
				t.Fatal(err)
			}
			rows, err := q.Read(t.Context(), page.Rows)
			if err != nil || len(rows) != 2 {
				t.Fatalf("%+v, %v", rows, err)
			}
			settled := []outboxtable.Settled{{Row: rows[0], Sent: true}, {Row: rows[1], Hold: true, Err: "refused", Next: time.Hour}}

			other, err := beside(url)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = other.Close() })
			tx, err := other.BeginTx(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := tx.ExecContext(t.Context(), "UPDATE "+table+" SET attempts = 0 WHERE topic = 'refused'"); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := q.Settle(ctx, settled, false); err == nil {
				t.Error("Settle of a row that another transaction has locked returned no error")
			}
			if err := tx.Rollback(); err != nil {
				t.Fatal(err)
			}
			if lost, err := q.Settle(t.Context(), settled, false); lost != 0 || err != nil {
				t.Errorf("the second Settle: %d results lost, %v; want none", lost, err)
			}
		})
	}
}
