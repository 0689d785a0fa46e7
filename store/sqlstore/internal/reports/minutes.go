package reports

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

const (
	// prunedAtOnce is how much of the past one call of PruneMinutes deletes.
	prunedAtOnce = 30 * time.Minute

	minuteKey = "width, minute, consumer_name, worker"
	// seen_at is the last, because MariaDB's later assignments see the earlier ones.
	minuteValues = "kind, release_name, host, state, problems, topics, applied, duplicates, failed, died, lag_ms, max_lag_ms, started_at, state_at, seen_at"
)

// MinuteClock returns the database's time.
func (r Reporter) MinuteClock(ctx context.Context) (time.Time, error) {
	var now query.Instant
	_, err := query.One(r.minutesReader(ctx), []any{&now}, "SELECT "+r.sql.Micros(r.sql.Now()))
	return now.Time, err
}

// SaveMinutes stores the figures of workers. A row never replaces one that was seen later.
func (r Reporter) SaveMinutes(ctx context.Context, rows []yekbar.WorkerMinute) error {
	if err := r.db.NeedVersion(ctx, query.MinutesVersion); err != nil || len(rows) == 0 {
		return err
	}
	warns, err := r.db.HasVersion(ctx, query.SettingsVersion)
	if err != nil {
		return err
	}
	values := minuteValues
	if warns {
		values = "warnings, setup, " + values
	}
	var args []any
	for _, m := range rows {
		args = append(args, widthValue(m.Width), r.sql.TimeValue(m.Minute), m.Consumer, m.Worker)
		if warns {
			args = append(args, encodeWarnings(m.Warnings), schema.EncodeText(m.Setup))
		}
		args = append(args,
			m.Kind, schema.EncodeText(m.Release), schema.EncodeText(m.Host), m.State, schema.EncodeErrors(m.Problems), schema.EncodeErrors(m.Topics),
			m.Applied, m.Duplicates, m.Failed, m.Died, sql.NullInt64{Int64: m.Lag.Milliseconds(), Valid: m.HasLag}, m.MaxLag.Milliseconds(),
			r.sql.TimeValue(m.StartedAt), r.sql.TimeValue(m.StateAt), r.sql.TimeValue(m.SeenAt))
	}
	d, table := r.sql, r.sql.Table(schema.WorkerMinutes)
	var set []string
	for column := range strings.SplitSeq(values, ", ") {
		value := d.NewValue(column)
		if d.Kind == schema.MariaDB {
			value = "IF(VALUES(seen_at) >= seen_at, " + value + ", " + column + ")"
		}
		set = append(set, column+" = "+value)
	}
	as, notOlder := " AS m", "WHERE excluded.seen_at >= m.seen_at"
	if d.Kind == schema.MariaDB {
		as, notOlder = "", ""
	}
	err = r.db.Aside(ctx, nil, query.Clauses(
		"INSERT INTO "+table+as+" ("+minuteKey+", "+values+")",
		"VALUES "+strings.TrimSuffix(strings.Repeat("("+sqltext.Marks(len(args)/len(rows))+"), ", len(rows)), ", "),
		d.OnConflict(minuteKey)+strings.Join(set, ", "),
		notOlder,
	), args...)
	if err != nil {
		return fmt.Errorf("sqlstore: save the figures of a worker: %w", err)
	}
	return nil
}

// PruneMinutes deletes the oldest figures before a time, and reports whether more are left.
func (r Reporter) PruneMinutes(ctx context.Context, before time.Time) (more bool, err error) {
	if err := r.db.NeedVersion(ctx, query.MinutesVersion); err != nil {
		return false, err
	}
	table := r.sql.Table(schema.WorkerMinutes)
	for _, width := range []time.Duration{minutes.Narrow, minutes.Wide} {
		var oldest query.Instant
		err := r.db.Aside(ctx, query.Into(&oldest),
			query.Clauses("SELECT "+r.sql.Micros("MIN(minute)"), "FROM "+table, "WHERE width = ?"), widthValue(width))
		if err == nil && !oldest.IsZero() && oldest.Before(before) {
			until := before
			if end := oldest.Add(prunedAtOnce); end.Before(before) {
				until, more = end, true
			}
			err = r.db.Aside(ctx, nil, query.Clauses("DELETE FROM "+table, "WHERE width = ? AND minute < ?", sqltext.AllRows(r.sql.Kind)), widthValue(width), r.sql.TimeValue(until))
		}
		if err != nil {
			return false, fmt.Errorf("sqlstore: delete old figures of workers: %w", err)
		}
	}
	return more, nil
}

// Minutes returns the figures of each worker and minute from a time on.
func (r Reporter) Minutes(ctx context.Context, width time.Duration, from time.Time) ([]yekbar.WorkerMinute, error) {
	return r.wholeMinutes(ctx, width, from, "")
}

// LastMinutes is like Minutes, but returns only the newest row of each worker.
func (r Reporter) LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]yekbar.WorkerMinute, error) {
	return r.wholeMinutes(ctx, width, from, query.Clauses(
		"(",
		"  SELECT consumer_name, worker, MAX(minute) AS minute",
		"  FROM "+r.sql.Table(schema.WorkerMinutes),
		"  WHERE width = ? AND minute >= ?",
		"  GROUP BY consumer_name, worker",
		") k",
	), widthValue(width), r.sql.TimeValue(from))
}

// wholeMinutes reads rows with all their columns. If keys is not "", it reads only the rows
// that this subquery names.
func (r Reporter) wholeMinutes(ctx context.Context, width time.Duration, from time.Time, keys string, args ...any) ([]yekbar.WorkerMinute, error) {
	d, tables, matches := r.sql, r.sql.Table(schema.WorkerMinutes)+" m", ""
	if keys != "" {
		// CROSS JOIN makes SQLite look up each key, instead of reading all rows again.
		tables, matches = keys+" CROSS JOIN "+tables, "AND m.minute = k.minute AND m.consumer_name = k.consumer_name AND m.worker = k.worker"
	}
	warnings := "'[]', ''"
	if warns, err := r.db.HasVersion(ctx, query.SettingsVersion); err != nil {
		return nil, fmt.Errorf("sqlstore: read the figures of the workers: %w", err)
	} else if warns {
		warnings = "COALESCE(m.warnings, '[]'), COALESCE(m.setup, '')"
	}
	return query.All(r.minutesReader(ctx), func(rows *sql.Rows) (yekbar.WorkerMinute, error) {
		var texts []string
		m := yekbar.WorkerMinute{Width: width}
		var minute, started, state, seen query.Instant
		var lag sql.NullInt64
		var maxLag int64
		err := rows.Scan(&minute, &m.Consumer, &m.Worker, &m.Kind, query.Encoded(&m.Release), query.Encoded(&m.Host), &m.State,
			encodedList{&m.Problems}, encodedList{&m.Topics}, &m.Applied, &m.Duplicates, &m.Failed, &m.Died, &lag, &maxLag, &started, &state, &seen, encodedList{&texts}, query.Encoded(&m.Setup))
		for ; len(texts) >= 2; texts = texts[2:] {
			m.Warnings = append(m.Warnings, yekbar.Warning{Text: texts[0], Mend: texts[1]})
		}
		m.Minute, m.StartedAt, m.StateAt, m.SeenAt = minute.Time, started.Time, state.Time, seen.Time
		m.Lag, m.HasLag, m.MaxLag = time.Duration(lag.Int64)*time.Millisecond, lag.Valid, time.Duration(maxLag)*time.Millisecond
		return m, err
	}, query.Clauses(
		"SELECT "+d.Micros("m.minute")+", "+presentName+", m.worker, m.kind, m.release_name, m.host, m.state,",
		"  m.problems, m.topics, m.applied, m.duplicates, m.failed, m.died, m.lag_ms, m.max_lag_ms,",
		"  "+d.Micros("m.started_at")+", "+d.Micros("m.state_at")+", "+d.Micros("m.seen_at")+", "+warnings,
		"FROM "+tables,
		r.joinConsumers(),
		"WHERE m.width = ? AND m.minute >= ?",
		matches,
	), append(args, widthValue(width), r.sql.TimeValue(from))...)
}

// SumMinutes adds up the figures of all workers, by minute and consumer.
func (r Reporter) SumMinutes(ctx context.Context, width time.Duration, from time.Time) (sums []yekbar.WorkerMinute, err error) {
	return query.All(r.minutesReader(ctx), func(rows *sql.Rows) (yekbar.WorkerMinute, error) {
		var m yekbar.WorkerMinute
		var minute query.Instant
		var maxLag int64
		err := rows.Scan(&minute, &m.Consumer, &m.Applied, &m.Duplicates, &m.Failed, &m.Died, &maxLag)
		m.Minute, m.MaxLag = minute.Time, time.Duration(maxLag)*time.Millisecond
		return m, err
	}, query.Clauses(
		"SELECT "+r.sql.Micros("m.minute")+", "+presentName+", m.applied, m.duplicates, m.failed, m.died, m.max_lag_ms",
		"FROM (",
		"  SELECT minute, consumer_name, SUM(applied) AS applied, SUM(duplicates) AS duplicates,",
		"    SUM(failed) AS failed, SUM(died) AS died, MAX(max_lag_ms) AS max_lag_ms",
		"  FROM "+r.sql.Table(schema.WorkerMinutes),
		"  WHERE width = ? AND minute >= ?",
		"  GROUP BY minute, consumer_name",
		") m",
		r.joinConsumers(),
	), widthValue(width), r.sql.TimeValue(from))
}

// presentName selects the name that the consumer of the row m has now. It needs joinConsumers.
const presentName = "COALESCE(c.renamed_to, m.consumer_name)"

func (r Reporter) joinConsumers() string {
	return "LEFT JOIN " + r.sql.Table(schema.Consumers) + " c ON c.consumer_name = m.consumer_name"
}

// minutesReader runs queries about minutes, if the tables have them.
func (r Reporter) minutesReader(ctx context.Context) query.Func {
	return func(row func(*sql.Rows) error, text string, args ...any) error {
		err := r.db.NeedVersion(ctx, query.MinutesVersion)
		if err == nil {
			err = r.db.Read(ctx, row, text, args...)
		}
		if err != nil {
			return fmt.Errorf("sqlstore: read the figures of the workers: %w", err)
		}
		return nil
	}
}

func encodeWarnings(all []yekbar.Warning) string {
	var texts []string
	for _, w := range all {
		texts = append(texts, w.Text, w.Mend)
	}
	return schema.EncodeErrors(texts)
}

// encodedList scans texts that schema.EncodeErrors wrote.
type encodedList struct{ to *[]string }

// Scan implements sql.Scanner.
func (e encodedList) Scan(v any) error {
	var text sql.NullString
	err := text.Scan(v)
	if err == nil {
		*e.to, err = schema.DecodeErrors(text.String)
	}
	return err
}

// widthValue is a width as the table has it, in minutes.
func widthValue(width time.Duration) int64 { return int64(width / time.Minute) }
