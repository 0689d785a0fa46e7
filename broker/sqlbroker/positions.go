package sqlbroker

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"strconv"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
)

var _ broker.Positioner = (*Source)(nil)

// pageSize is how many messages Acknowledged reads with one statement.
const pageSize = 20

// Positions implements broker.Positioner. The queue is one partition. Its position
// is that of the first unacknowledged message. Without one, it is the position
// after the last kept message. An empty queue has no position. A transaction that
// commits late can move the position back.
func (s *Source) Positions(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	positions := map[string]string{}
	row := func(rows *sql.Rows) error {
		var p sql.NullInt64
		if err := rows.Scan(&p); err != nil {
			return err
		}
		if p.Valid {
			positions[s.config.Queue] = strconv.FormatInt(p.Int64, 10)
		}
		return nil
	}
	const where = " WHERE queue = ? AND acknowledged_at IS "
	err := s.broker.query(ctx, s.broker.db, row, "SELECT COALESCE((SELECT MIN(position) FROM "+s.broker.table+where+"NULL),"+
		" (SELECT MAX(position) + 1 FROM "+s.broker.table+where+"NOT NULL))", s.config.Queue, s.config.Queue)
	if err != nil {
		return nil, problem(err, "reading the position of the queue %q", s.config.Queue)
	}
	return positions, nil
}

// Acknowledged implements broker.Positioner. It yields the messages that are kept
// because of SourceConfig.Keep, the last acknowledged first. Messages that can't be
// decoded are left out.
func (s *Source) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return func(yield func(*yekbar.Message, error) bool) {
		first, err := parsePosition(from[s.config.Queue])
		if err != nil {
			yield(nil, err)
			return
		}
		for skip := 0; skip < limit; skip += pageSize {
			page, err := s.readAcknowledged(ctx, first, skip, min(pageSize, limit-skip))
			if err != nil {
				yield(nil, err)
				return
			}
			for _, r := range page {
				m, err := r.message(s.config.Queue)
				if err != nil {
					continue // the worker has set it aside, because it can't be decoded
				}
				if !broker.BeforeWatermark(ctx, r.enqueued) && !yield(m, nil) {
					return
				}
			}
			if len(page) < pageSize {
				return
			}
		}
	}
}

// readAcknowledged reads one page for Acknowledged.
func (s *Source) readAcknowledged(ctx context.Context, first int64, skip, limit int) (page []*row, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	err = s.broker.query(ctx, s.broker.db, func(rows *sql.Rows) error {
		r, err := scan(rows)
		page = append(page, r)
		return err
	}, "SELECT "+columns(s.broker.dialect)+" FROM "+s.broker.table+" WHERE queue = ? AND acknowledged_at IS NOT NULL AND position >= ?"+
		" ORDER BY acknowledged_at DESC, position DESC LIMIT ? OFFSET ?", s.config.Queue, first, limit, skip)
	return page, problem(err, "reading acknowledged messages of the queue %q", s.config.Queue)
}

// Rewind implements broker.Positioner. Messages that were acknowledged longer ago
// than SourceConfig.Keep are deleted and can't be delivered again. Without Keep
// none is kept, and Rewind returns an error.
func (s *Source) Rewind(ctx context.Context, positions map[string]string) error {
	position, ok := positions[s.config.Queue]
	if !ok {
		return fmt.Errorf("yekbar/broker/sqlbroker: rewinding the queue %q: there is no position for it", s.config.Queue)
	}
	first, err := parsePosition(position)
	if err != nil {
		return err
	}
	if s.config.Keep == 0 {
		return fmt.Errorf("yekbar/broker/sqlbroker: the queue %q can't be rewound, because it keeps no acknowledged messages: set SourceConfig.Keep for the next time", s.config.Queue)
	}
	err = s.broker.write(ctx, func(ctx context.Context) error {
		_, err := s.broker.exec(ctx, s.broker.db, "UPDATE "+s.broker.table+" SET acknowledged_at = NULL, due_at = "+sqltext.Now(s.broker.dialect)+
			" WHERE queue = ? AND acknowledged_at IS NOT NULL AND position >= ? "+sqltext.AllRows(s.broker.dialect), s.config.Queue, first)
		return err
	})
	if err != nil {
		return problem(err, "rewinding the queue %q", s.config.Queue)
	}
	s.broker.Nudge(s.config.Queue)
	return nil
}

// parsePosition returns the number of a position, and 0 for "".
func parsePosition(p string) (int64, error) {
	if p == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(p, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("yekbar/broker/sqlbroker: the position %q is not a number", p)
	}
	return n, nil
}
