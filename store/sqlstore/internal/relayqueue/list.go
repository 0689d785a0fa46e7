package relayqueue

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Next implements outboxtable.Queue.
func (q Queue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	return q.listPage(ctx, lanes, after, limit, "")
}

// NextOf implements outboxtable.Queue.
func (q Queue) NextOf(ctx context.Context, lane outboxtable.Lane, key string, after int64, limit int) (outboxtable.Page, error) {
	return q.listPage(ctx, []outboxtable.Lane{lane}, after, limit, " AND o.key_hash = ?", sqlvalue.HashKey(key))
}

// listPage lists waiting rows, without those of held keys. The number of examined rows
// and the last one's position come with each row. If all rows were left out, they
// come alone.
func (q Queue) listPage(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int, condition string, key ...any) (outboxtable.Page, error) {
	p := outboxtable.Page{Last: after}
	if len(lanes) == 0 || limit <= 0 {
		return p, nil
	}
	d := q.sql
	examined, last := 0, sql.NullInt64{}
	text, args := query.Named(`WITH m AS (
  SELECT `+listedColumns(d, "o")+`
  FROM `+d.Table(schema.OutboxMessages)+` o
  WHERE o.state = 'waiting' AND o.position > {after}{andLanes}{andKey}
  ORDER BY o.position LIMIT {limit}
)
SELECT examined.n, examined.last, l.position, l.lane, l.topic, l.ordering_key, l.size, l.preceding
FROM (SELECT COUNT(*) AS n, MAX(position) AS last FROM m) examined
LEFT JOIN (
  SELECT m.*, `+previous(d, "LAG(m.position) OVER (PARTITION BY m.key_hash ORDER BY m.position), ")+` AS preceding
  FROM m LEFT JOIN `+d.Table(schema.OutboxKeys)+` k ON k.key_hash = m.key_hash
  WHERE k.key_hash IS NULL OR m.position <= k.allowed
) l ON 1 = 1
ORDER BY l.position`, query.Args{
		"after":    after,
		"andLanes": query.Part(ofLanes(d, "o.lane", lanes)),
		"andKey":   query.Part(condition, key),
		"limit":    limit,
	})
	err := q.db.Read(ctx, scanListed(lanes, &p.Rows, (*query.Integer)(&examined), &last), text, args...)
	if err != nil {
		return outboxtable.Page{}, fmt.Errorf("sqlstore: outbox: list messages: %w", err)
	}
	if last.Valid {
		p.Last = last.Int64
	}
	p.More = examined == limit
	return p, nil
}

// ofLanes returns a condition and its arguments. It is empty for all lanes.
func ofLanes(d query.Dialect, column string, lanes []outboxtable.Lane) (condition string, args []any) {
	switch len(lanes) {
	case outboxtable.Lanes:
		return "", nil
	case 0: // a list can't be empty
		return " AND 1 = 0", nil
	}
	condition, args = laneIn(d, column, laneNumbers(lanes))
	return " AND " + condition, args
}

// previous returns the SQL for the previous waiting row of m's key. known comes
// first: an expression that may find it without a search.
func previous(d query.Dialect, known string) string {
	return "CASE WHEN m.key_hash IS NULL THEN 0 ELSE COALESCE(" + known +
		"(SELECT MAX(b.position) FROM " + d.Table(schema.OutboxMessages) + " b WHERE b.key_hash = m.key_hash AND b.state = 'waiting' AND b.position < m.position), 0) END"
}

// listedColumns returns the columns of a row of table t without its content.
func listedColumns(d query.Dialect, t string) string {
	return t + ".position, " + t + ".lane, " + t + ".topic, " + t + ".ordering_key, " + rowSize(d, t) + " AS size, " + t + ".key_hash"
}

// rowSize returns the SQL for the bytes of a row's headers and payload.
func rowSize(d query.Dialect, t string) string {
	length := func(column string) string {
		if d.Kind == schema.SQLite {
			return "length(CAST(" + t + "." + column + " AS BLOB))"
		}
		return "OCTET_LENGTH(" + t + "." + column + ")"
	}
	return length("headers") + " + COALESCE(" + length("payload") + ", 0)"
}

// scanListed returns a function that scans position, lane, topic, ordering key,
// size and previous row, after the columns of others. It adds a row to the list if
// the position is not NULL.
func scanListed(lanes []outboxtable.Lane, to *[]*outboxtable.Row, others ...any) func(*sql.Rows) error {
	byNumber := lanesByNumber(lanes)
	var (
		position, before sql.NullInt64
		lane, size       query.Integer
		topic, key       sql.NullString
	)
	dest := append(others, &position, &lane, &topic, &key, &size, &before)
	return func(rows *sql.Rows) error {
		if err := rows.Scan(dest...); err != nil || !position.Valid {
			return err
		}
		row := &outboxtable.Row{Position: position.Int64, Lane: byNumber[int(lane)], Size: int(size), Before: before.Int64}
		row.Message.Topic, row.Message.OrderingKey = readable(topic.String), readable(key.String)
		*to = append(*to, row)
		return nil
	}
}

// readable decodes a text. One that can't be decoded stays as it is stored, as in the
// rows of Read, which reports it.
func readable(stored string) string {
	if decoded, err := sqlvalue.DecodeText(stored); err == nil {
		return decoded
	}
	return stored
}

func lanesByNumber(lanes []outboxtable.Lane) map[int]outboxtable.Lane {
	byNumber := map[int]outboxtable.Lane{}
	for _, lane := range lanes {
		byNumber[lane.Number] = lane
	}
	return byNumber
}

// LastPosition implements outboxtable.Queue.
func (q Queue) LastPosition(ctx context.Context) (last int64, err error) {
	err = q.db.Read(ctx, query.Into(&last), "SELECT COALESCE(MAX(position), 0) FROM "+q.sql.Table(schema.OutboxMessages))
	if err != nil {
		return 0, fmt.Errorf("sqlstore: outbox: find the last message: %w", err)
	}
	return last, nil
}

// smallRow is the size up to which rows are listed with their content. A page of
// such rows is small enough for memory.
const smallRow = 4 << 10

// NextComplete implements outboxtable.Queue. Rows of held keys are listed too,
// without their content: so the page's last row is the last one that was examined.
func (q Queue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	p := outboxtable.Page{Last: after}
	if len(lanes) == 0 || limit <= 0 {
		return p, nil
	}
	d := q.sql
	byNumber, examined := lanesByNumber(lanes), 0
	small := rowSize(d, "m") + " <= " + fmt.Sprint(smallRow) + " AND (k.key_hash IS NULL OR m.position <= k.allowed)"
	inLanes, args := ofLanes(d, "m.lane", lanes)
	table, keys := d.Table(schema.OutboxMessages)+" m", "LEFT JOIN "+d.Table(schema.OutboxKeys)+" k ON k.key_hash = m.key_hash"
	page := "WHERE m.state = 'waiting' AND m.position > ? AND m.position <= ?" + inLanes + " ORDER BY m.position LIMIT ?"
	from := query.Clauses("FROM "+table, keys, page)
	if d.Kind == schema.PostgreSQL { // otherwise it may join and sort the whole backlog for each page
		from = query.Clauses("FROM (SELECT * FROM "+table+" "+page+") m", keys)
	}
	var (
		stored outboxtable.Row
		held   query.Integer
	)
	scan := scanRow(&stored, &held, (*query.Integer)(&stored.Size))
	err := q.db.Read(ctx, func(rows *sql.Rows) error {
		err := scan(rows)
		examined++
		p.Last = max(p.Last, stored.Position)
		if held == 0 {
			row := stored
			row.Lane = byNumber[row.Lane.Number]
			row.Complete = row.Size <= smallRow
			p.Rows = append(p.Rows, &row)
		}
		return err
	}, "SELECT m.position, m.lane, m.attempts, m.topic, m.ordering_key, m.event_id, m.event_source, m.event_type, m.event_subject, m.event_time"+
		", CASE WHEN "+small+" THEN m.headers ELSE '[]' END, CASE WHEN "+small+" THEN "+d.Bytes("m.payload")+" END"+
		", CASE WHEN m.position > k.allowed THEN 1 ELSE 0 END, "+rowSize(d, "m")+"\n"+from,
		slices.Concat([]any{after, last}, args, []any{limit})...)
	if err != nil {
		return outboxtable.Page{}, fmt.Errorf("sqlstore: outbox: list messages: %w", err)
	}
	slices.SortFunc(p.Rows, func(a, b *outboxtable.Row) int { return cmp.Compare(a.Position, b.Position) })
	p.More = examined == limit
	return p, nil
}

// Read implements outboxtable.Queue.
func (q Queue) Read(ctx context.Context, listed []*outboxtable.Row) ([]*outboxtable.Row, error) {
	positions, byPosition := make([]int64, len(listed)), map[int64]*outboxtable.Row{}
	for i, row := range listed {
		positions[i], byPosition[row.Position] = row.Position, row
	}
	var (
		read   []*outboxtable.Row
		stored outboxtable.Row
	)
	scan := scanRow(&stored)
	d, table, atOnce := q.sql, q.sql.Table(schema.OutboxMessages), query.ReadAtOnce
	if d.Kind == schema.PostgreSQL {
		atOnce = max(len(positions), 1)
	}
	for some := range slices.Chunk(positions, atOnce) {
		among, args := d.In("m.position", some)
		err := q.db.Read(ctx, func(rows *sql.Rows) error {
			err := scan(rows)
			if row := byPosition[stored.Position]; row != nil {
				row.Attempts = stored.Attempts
				row.Message = stored.Message
				row.Unreadable = stored.Unreadable
				read = append(read, row)
			}
			return err
		}, "SELECT "+rowColumns(d)+" FROM "+table+" m WHERE "+among+" AND m.state = 'waiting' ORDER BY m.position", args...)
		if err != nil {
			return nil, fmt.Errorf("sqlstore: outbox: read messages: %w", err)
		}
	}
	return read, nil
}
