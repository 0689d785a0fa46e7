package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

type pauseAnswer struct {
	paused bool
	by     yekbar.Actor
	err    error // a row that can't be decoded is only its own consumer's trouble
}

// Paused implements storage.Backend. If several consumers work with this store, calls at
// the same moment share one statement. It is sent after the last of them has begun.
func (s *backend) Paused(ctx context.Context, consumer string) (by yekbar.Actor, paused bool, err error) {
	a, err := s.askPause(ctx, consumer)
	if err = cmp.Or(err, a.err); err != nil {
		return yekbar.Actor{}, false, fmt.Errorf("sqlstore: read whether consumer %q is paused: %w", consumer, err)
	}
	return a.by, a.paused, nil
}

// askPause doesn't join a glance, because a lock on the held messages must not hide a pause.
func (s *backend) askPause(ctx context.Context, consumer string) (pauseAnswer, error) {
	if s.searches.HasCompany(consumer) {
		return s.pauses.Ask(ctx, consumer, s.readPauses)
	}

	answers, err := s.readPauses(ctx, []string{consumer})
	if err != nil {
		return pauseAnswer{}, err
	}
	return answers[0], nil
}

func (s *backend) readPauses(ctx context.Context, consumers []string) (answers []pauseAnswer, err error) {
	found := map[string]pauseAnswer{}
	add := func(rows *sql.Rows) error {
		var consumer string
		var a pauseAnswer
		a.err = rows.Scan(skipped{}, &a.paused, query.Encoded(&a.by.Name), query.Encoded(&a.by.Reason))
		err := rows.Scan(&consumer, skipped{}, skipped{}, skipped{})
		found[consumer] = a
		return err
	}

	for some := range slices.Chunk(consumers, consumersInStatement) {
		text, args := s.selectPauses(some)
		if err := s.read(ctx, add, text, args...); err != nil {
			return nil, err
		}
	}

	for _, consumer := range consumers {
		answers = append(answers, found[consumer])
	}
	return answers, nil
}

func (s *backend) selectPauses(consumers []string) (text string, args []any) {
	for _, consumer := range consumers {
		args = append(args, consumer)
	}

	among := "IN (" + sqltext.Marks(len(args)) + ")"
	if s.dialect == PostgreSQL { // one prepared statement for any number
		among = "= ANY (?::pg_catalog.text[])"
		args = []any{query.Array(args)}
	}
	return query.Clauses(
		"SELECT consumer_name, paused, paused_by, paused_reason",
		"FROM "+s.sql.Table(schema.Consumers),
		"WHERE consumer_name "+among,
	), args
}
