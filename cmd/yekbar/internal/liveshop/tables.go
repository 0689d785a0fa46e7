package liveshop

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// keep is how long the shop keeps claims and its own rows.
const keep = 3 * time.Hour

// The journal has a row for each step of an order. It has no unique key, so a step that took effect
// twice would have two rows.
const createTables = `
CREATE TABLE articles (article TEXT PRIMARY KEY, cents INTEGER NOT NULL);
CREATE TABLE journal (order_id TEXT NOT NULL, step TEXT NOT NULL, at INTEGER NOT NULL DEFAULT (unixepoch()));
CREATE INDEX journal_orders ON journal (order_id, step);`

// The steps of an order.
const (
	shipped  = "shipped"
	taken    = "taken"
	paid     = "paid"
	invoiced = "invoiced"
)

func (s *Shop) importArticles(ctx context.Context, articles []string) error {
	for i, article := range articles {
		if _, err := s.db.ExecContext(ctx, `INSERT OR IGNORE INTO articles VALUES (?, ?)`, article, 1290+700*i); err != nil {
			return fmt.Errorf("import the article %s: %w", article, err)
		}
	}
	return nil
}

// keepTidy deletes old rows until ctx ends. The workers delete their old claims themselves.
func (s *Shop) keepTidy(ctx context.Context) error {
	for wait.For(ctx, time.Minute) {
		if err := s.tidy(ctx, time.Now().Add(-keep)); err != nil {
			return fmt.Errorf("delete the shop's old rows: %w", err)
		}
	}
	return nil
}

// tidy deletes the payments and rows from before a time. The first orders stay, because they may still be
// repaired.
func (s *Shop) tidy(ctx context.Context, before time.Time) error {
	s.provider.forget(before)
	_, err := s.db.ExecContext(ctx, `DELETE FROM journal WHERE at < ? AND order_id >= ?`, before.Unix(), orderID(firstOrders))
	if err != nil {
		return err
	}
	// Yekbar would keep the links for seven days, which is a gigabyte at this rate.
	_, err = s.db.ExecContext(ctx, `DELETE FROM yekbar_message_links WHERE unixepoch(added_at) < ?`, before.Unix())
	return err
}
