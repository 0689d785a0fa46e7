package relayqueue

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

var _ outboxtable.Queue = Queue{}

// Heads implements outboxtable.Queue.
func (q Queue) Heads(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	return q.rows(ctx, f, query.HeadPage, false)
}

// Stats implements outboxtable.Queue.
func (q Queue) Stats(ctx context.Context) (s outboxtable.Stats, err error) {
	d, table := q.sql, q.sql.Table(schema.OutboxMessages)
	count := func(state string) string { return "(SELECT COUNT(*) FROM " + table + " WHERE state = '" + state + "')" }
	first := func(state string) string {
		return "(SELECT " + d.Micros("added_at") + " FROM " + table + " WHERE state = '" + state + "' ORDER BY position LIMIT 1)"
	}
	var waiting, held, now query.Instant
	var heldRows int64
	err = q.db.Read(ctx, query.Into(&s.Waiting, &heldRows, &s.Scheduled, &s.Retrying, &s.Dead, &s.HeldKeys, &s.Relays, &waiting, &held, &now), "SELECT "+count("waiting")+", "+count("held")+", "+count("scheduled")+
		", (SELECT COUNT(*) FROM "+table+" WHERE state = 'scheduled' AND attempts > 0), "+count("dead")+
		", (SELECT COUNT(*) FROM "+q.sql.Table(schema.OutboxKeys)+"), (SELECT COUNT(*) FROM "+q.sql.Table(schema.OutboxRelays)+" WHERE seen_until > "+d.Now()+")"+
		", "+first("waiting")+", "+first("held")+", "+d.Micros(d.Clock()))
	if err != nil {
		return outboxtable.Stats{}, fmt.Errorf("sqlstore: outbox: count messages: %w", err)
	}
	s.Waiting += heldRows
	for _, at := range []query.Instant{waiting, held} {
		if !at.IsZero() {
			s.Oldest = max(s.Oldest, now.Sub(at.Time))
		}
	}
	return s, nil
}

// manyKeys is the number of held keys from which a search of the table is cheaper than a
// look at each key.
const manyKeys = 10_000

// StatsUpTo implements outboxtable.Queue.
func (q Queue) StatsUpTo(ctx context.Context, limit int) (s outboxtable.Stats, err error) {
	d, table, keys := q.sql, q.sql.Table(schema.OutboxMessages)+" m", q.sql.Table(schema.OutboxKeys)
	count := func(from string) string {
		return "(SELECT COUNT(*) FROM (SELECT 1 AS one FROM " + from + " " + d.FirstInIndex(limit) + ") some_rows)"
	}
	inState := func(state, index string) string {
		return table + " " + d.ForceIndex(index) + " WHERE m.state = '" + state + "'"
	}
	firstAdded := func(from string) string { return "(SELECT " + d.Micros("m.added_at") + " FROM " + from + " LIMIT 1)" }

	err = q.db.Read(ctx, query.Into(&s.HeldKeys), "SELECT "+count(keys))
	if err != nil {
		return outboxtable.Stats{}, fmt.Errorf("sqlstore: outbox: count blocked ordering keys: %w", err)
	}
	// Each order is that of the state's index.
	waitingRows, heldRows := inState("waiting", "`waiting`")+" ORDER BY m.position", inState("held", "`waiting`")
	scheduledRows := inState("scheduled", "`scheduled`") + " ORDER BY m.due_at"
	firstHeld := heldRows + " ORDER BY m.position"
	if d.Kind != schema.MariaDB && s.HeldKeys < int64(min(limit, manyKeys)) {
		// For "=", PostgreSQL may walk through the primary key. Only the index of keys has this order.
		ofKey := "m.key_hash BETWEEN k.key_hash AND k.key_hash ORDER BY m.key_hash, m.position"
		if d.Kind == schema.SQLite {
			ofKey = "m.key_hash = k.key_hash ORDER BY m.position"
		}
		firstOfKey := "(SELECT m.position FROM " + heldRows + " AND " + ofKey + " LIMIT 1)"
		heldRows, firstHeld = q.heldRows(), table+" WHERE m.position = (SELECT MIN("+firstOfKey+") FROM "+keys+" k)"
	}
	var waiting, held, now query.Instant
	var heldCount int64
	err = q.db.Read(ctx, query.Into(&s.Waiting, &s.Scheduled, &s.Retrying, &s.Dead, &heldCount, &s.Relays, &waiting, &held, &now), query.Clauses(
		"SELECT "+count(waitingRows)+",",
		"  "+count(scheduledRows)+",",
		"  (SELECT COUNT(*) FROM (SELECT m.attempts FROM "+scheduledRows+" "+d.FirstInIndex(limit)+") some_rows WHERE attempts > 0),",
		"  "+count(inState("dead", "`waiting`")+" ORDER BY m.position")+",",
		"  "+count(heldRows)+",",
		"  (SELECT COUNT(*) FROM "+q.sql.Table(schema.OutboxRelays)+" WHERE seen_until > "+d.Now()+"),",
		"  "+firstAdded(waitingRows)+",",
		"  "+firstAdded(firstHeld)+",",
		"  "+d.Micros(d.Clock()),
	))
	if err != nil {
		return outboxtable.Stats{}, fmt.Errorf("sqlstore: outbox: count messages: %w", err)
	}
	s.Waiting = min(s.Waiting+heldCount, int64(limit))
	for _, at := range []query.Instant{waiting, held} {
		if !at.IsZero() {
			s.Oldest = max(s.Oldest, now.Sub(at.Time))
		}
	}
	return s, nil
}

// listedRows selects the positions of the first n rows of a filter.
func (q Queue) listedRows(ctx context.Context, f outboxtable.Filter, n int) (text string, args []any, err error) {
	d, table := q.sql, q.sql.Table(schema.OutboxMessages)+" m"
	var w query.Where
	w.Equal("m.topic", sqlvalue.EncodeText(f.Topic))
	if f.OrderingKey != "" {
		w.Equal("m.ordering_key", sqlvalue.EncodeText(f.OrderingKey))
		w.Conditions, w.Args = append(w.Conditions, "m.key_hash = ?"), append(w.Args, sqlvalue.HashKey(f.OrderingKey))
	}
	heldRows := q.heldRows()
	if d.Kind == schema.MariaDB && f.State != "" && f.OrderingKey == "" { // it would walk through the primary key
		table += " " + d.ForceIndex("`waiting`")
		heldRows = table + " WHERE m.state = 'held'"
	}
	first := func(rows, position string) string {
		args = append(append(args, w.Args...), f.After)
		conditions := strings.Join(slices.Concat([]string{rows}, w.Conditions, []string{position + " > ?"}), " AND ")
		return "SELECT m.position FROM " + conditions + " ORDER BY " + position + " LIMIT " + strconv.Itoa(n)
	}
	switch f.State {
	case outboxtable.Waiting, outboxtable.Scheduled:
	case "":
		text = first(table+" WHERE 1 = 1", "m.position")
		return text, args, nil
	case outboxtable.Dead, outboxtable.Sent:
		text = first(table+" WHERE m.state = '"+string(f.State)+"'", "m.position")
		return text, args, nil
	default:
		text = first(table+" WHERE 1 = 0", "m.position")
		return text, args, nil
	}

	// Three states of the table are Waiting. Asked for together, they are searched among
	// all sent rows. Only MariaDB has each of them in the order of positions. The others
	// sort the scheduled rows, unless these are many and the sent ones are few. An
	// expression makes them do so.
	held, scheduled := "m.position", "m.position"
	if d.Kind != schema.MariaDB {
		many := func(state, order string) string { // in the order of the state's index
			rows := "SELECT 1 FROM " + table + " WHERE m.state = '" + state + "' ORDER BY " + order + " " + d.FirstInIndex(manyRows+1)
			return "(SELECT COUNT(*) > " + strconv.Itoa(manyRows) + " FROM (" + rows + ") some_rows)"
		}
		walk := false
		err = q.db.Read(ctx, query.Into(&walk),
			"SELECT CASE WHEN "+many("scheduled", "m.due_at")+" THEN NOT "+many("sent", "m.sent_at")+" ELSE FALSE END")
		held = "m.position + 0"
		if !walk {
			scheduled = held
		}
	}
	if f.State == outboxtable.Scheduled {
		text = first(table+" WHERE m.state = 'scheduled'", scheduled)
		return text, args, err
	}
	text = query.Clauses(
		"SELECT position FROM ("+first(table+" WHERE m.state = 'waiting'", "m.position")+") waiting",
		"UNION ALL SELECT position FROM ("+first(heldRows, held)+") held",
		"UNION ALL SELECT position FROM ("+first(table+" WHERE m.state = 'scheduled'", scheduled)+") scheduled",
		"ORDER BY position LIMIT "+strconv.Itoa(n),
	)
	return text, args, err
}

// manyRows take about 100 ms to sort, or to walk through.
const manyRows = 50_000

// heldRows selects the rows m that are held, from the table on. Only MariaDB has an index
// of them. The others find them by their keys: a key stays as long as it has held rows.
func (q Queue) heldRows() string {
	table, keys := q.sql.Table(schema.OutboxMessages)+" m", q.sql.Table(schema.OutboxKeys)+" k"
	switch q.sql.Kind {
	case schema.PostgreSQL: // OFFSET keeps the planner from reading the whole table for a join
		return keys + ", LATERAL (SELECT * FROM " + table + " WHERE m.key_hash = k.key_hash AND m.state = 'held' OFFSET 0) m WHERE TRUE"
	case schema.SQLite:
		return keys + " CROSS JOIN " + table + " WHERE m.key_hash = k.key_hash AND m.state = 'held'"
	}
	return table + " WHERE m.state = 'held'"
}
