package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"iter"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Held implements storage.Backend. It reads in pages of 20.
func (s *backend) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	return query.Pages(f.Limit, query.MessagePage, func(n int) ([]*yekbar.HeldMessage, error) {
		hs, err := s.heldPage(ctx, f, n)
		if err != nil {
			return nil, fmt.Errorf("sqlstore: list the held messages: %w", err)
		}
		if len(hs) > 0 {
			f.After = hs[len(hs)-1].Position
		}
		return hs, nil
	})
}

func (s *backend) heldPage(ctx context.Context, f yekbar.HeldFilter, n int) ([]*yekbar.HeldMessage, error) {
	newest, args := s.sql.NewestHeld(f, n)
	return query.All(s.reader(ctx), func(rows *sql.Rows) (*yekbar.HeldMessage, error) {
		return scanHeld(rows)
	}, query.Clauses(
		"SELECT "+s.sql.heldColumns(),
		"FROM "+s.sql.held+" h",
		newest,
	), args...)
}
