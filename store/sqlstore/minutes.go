package sqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/minutes"
	"github.com/yekbar-go/yekbar/internal/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

var _ yekbar.MinuteStore = (*Store)(nil)

const (
	// asideTimeout is how long a statement about minutes may keep a connection from the
	// messages, for example while the table is locked.
	asideTimeout = 2 * time.Second
	// prunedAtOnce is how much of the past one call of PruneMinutes deletes.
	prunedAtOnce = 30 * time.Minute

	minuteKey = "width, minute, consumer_name, worker"
	// seen_at is the last, because MariaDB's later assignments see the earlier ones.
	minuteValues = "kind, release_name, host, state, problems, topics, applied, duplicates, failed, died, lag_ms, max_lag_ms, started_at, state_at, seen_at"
)

// MinuteClock implements yekbar.MinuteStore.
func (s *Store) MinuteClock(ctx context.Context) (time.Time, error) {
	var now query.Instant
	_, err := query.One(s.minutesReader(ctx), []any{&now}, "SELECT "+s.sql.Micros(s.sql.Now()))
	return now.Time, err
}

// SaveMinutes implements yekbar.MinuteStore. Workers never write the same row, so the nodes
// of a Galera cluster have no conflict.
func (s *Store) SaveMinutes(ctx context.Context, rows []yekbar.WorkerMinute) error {
	if err := s.needVersion(ctx, query.MinutesVersion); err != nil || len(rows) == 0 {
		return err
	}
	warns, err := s.hasVersion(ctx, query.SettingsVersion)
	if err != nil {
		return err
	}
	values := minuteValues
	if warns {
		values = "warnings, setup, " + values
	}
	var args []any
	for _, r := range rows {
		args = append(args, widthValue(r.Width), s.sql.TimeValue(r.Minute), r.Consumer, r.Worker)
		if warns {
			args = append(args, encodeWarnings(r.Warnings), schema.EncodeText(r.Setup))
		}
		args = append(args,
			r.Kind, schema.EncodeText(r.Release), schema.EncodeText(r.Host), r.State, schema.EncodeErrors(r.Problems), schema.EncodeErrors(r.Topics),
			r.Applied, r.Duplicates, r.Failed, r.Died, sql.NullInt64{Int64: r.Lag.Milliseconds(), Valid: r.HasLag}, r.MaxLag.Milliseconds(),
			s.sql.TimeValue(r.StartedAt), s.sql.TimeValue(r.StateAt), s.sql.TimeValue(r.SeenAt))
	}
	d, table := s.sql, s.sql.Table(schema.WorkerMinutes)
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
	err = s.aside(ctx, nil, query.Clauses(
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

// PruneMinutes implements yekbar.MinuteStore. It deletes the oldest half hour, a range of
// the primary key. If no row is old enough, it locks and writes nothing.
func (s *Store) PruneMinutes(ctx context.Context, before time.Time) (more bool, err error) {
	if err := s.needVersion(ctx, query.MinutesVersion); err != nil {
		return false, err
	}
	table := s.sql.Table(schema.WorkerMinutes)
	for _, width := range []time.Duration{minutes.Narrow, minutes.Wide} {
		var oldest query.Instant
		err := s.aside(ctx, query.Into(&oldest),
			query.Clauses("SELECT "+s.sql.Micros("MIN(minute)"), "FROM "+table, "WHERE width = ?"), widthValue(width))
		if err == nil && !oldest.IsZero() && oldest.Before(before) {
			until := before
			if end := oldest.Add(prunedAtOnce); end.Before(before) {
				until, more = end, true
			}
			err = s.aside(ctx, nil, query.Clauses("DELETE FROM "+table, "WHERE width = ? AND minute < ?"), widthValue(width), s.sql.TimeValue(until))
		}
		if err != nil {
			return false, fmt.Errorf("sqlstore: delete old figures of workers: %w", err)
		}
	}
	return more, nil
}

// aside runs one statement that must not keep a connection from the messages for long. It
// sends no BEGIN, so a lost connection leaves no lock behind. row is nil for a write.
func (s *Store) aside(ctx context.Context, row func(*sql.Rows) error, text string, args ...any) error {
	if s.dialect == SQLite && row == nil { // it must wait for its turn as the writer
		return s.ownTx(ctx, func(t *transaction) (commit bool, err error) { return true, t.Exec(text, args...) })
	}
	conn, err := s.connect(ctx)
	if err != nil {
		return s.connectError(ctx, err)
	}
	defer giveBack(conn)
	ctx, cancel := context.WithTimeout(yekbar.Outside(ctx), asideTimeout)
	defer cancel()
	if s.dialect == MariaDB { // see setUpGalera
		if err := s.settings(ctx, conn); err != nil {
			return err
		}
	}
	if row == nil {
		_, err = conn.ExecContext(ctx, s.sql.Rebind(text), args...)
	} else {
		rows, e := conn.QueryContext(ctx, s.sql.Rebind(text), args...)
		err = query.Each(rows, e, row)
	}
	if err != nil {
		return transientIfLocked(with(contextErr(ctx), s.ownError(nil, s.tableIn(text), s.noteLoss(conn, err))))
	}
	return nil
}

// Minutes implements yekbar.MinuteStore.
func (s *Store) Minutes(ctx context.Context, width time.Duration, from time.Time) ([]yekbar.WorkerMinute, error) {
	return s.wholeMinutes(ctx, width, from, "")
}

// LastMinutes implements yekbar.MinuteStore.
func (s *Store) LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]yekbar.WorkerMinute, error) {
	return s.wholeMinutes(ctx, width, from, query.Clauses(
		"(",
		"  SELECT consumer_name, worker, MAX(minute) AS minute",
		"  FROM "+s.sql.Table(schema.WorkerMinutes),
		"  WHERE width = ? AND minute >= ?",
		"  GROUP BY consumer_name, worker",
		") k",
	), widthValue(width), s.sql.TimeValue(from))
}

// wholeMinutes reads rows with all their columns. If keys is not "", it reads only the rows
// that this subquery names.
func (s *Store) wholeMinutes(ctx context.Context, width time.Duration, from time.Time, keys string, args ...any) ([]yekbar.WorkerMinute, error) {
	d, tables, matches := s.sql, s.sql.Table(schema.WorkerMinutes)+" m", ""
	if keys != "" {
		// CROSS JOIN makes SQLite look up each key, instead of reading all rows again.
		tables, matches = keys+" CROSS JOIN "+tables, "AND m.minute = k.minute AND m.consumer_name = k.consumer_name AND m.worker = k.worker"
	}
	warnings := "'[]', ''"
	if warns, err := s.hasVersion(ctx, query.SettingsVersion); err != nil {
		return nil, fmt.Errorf("sqlstore: read the figures of the workers: %w", err)
	} else if warns {
		warnings = "COALESCE(m.warnings, '[]'), COALESCE(m.setup, '')"
	}
	return query.All(s.minutesReader(ctx), func(rows *sql.Rows) (yekbar.WorkerMinute, error) {
		var texts []string
		r := yekbar.WorkerMinute{Width: width}
		var minute, started, state, seen query.Instant
		var lag sql.NullInt64
		var maxLag int64
		err := rows.Scan(&minute, &r.Consumer, &r.Worker, &r.Kind, query.Encoded(&r.Release), query.Encoded(&r.Host), &r.State,
			encodedList{&r.Problems}, encodedList{&r.Topics}, &r.Applied, &r.Duplicates, &r.Failed, &r.Died, &lag, &maxLag, &started, &state, &seen, encodedList{&texts}, query.Encoded(&r.Setup))
		for ; len(texts) >= 2; texts = texts[2:] {
			r.Warnings = append(r.Warnings, yekbar.Warning{Text: texts[0], Mend: texts[1]})
		}
		r.Minute, r.StartedAt, r.StateAt, r.SeenAt = minute.Time, started.Time, state.Time, seen.Time
		r.Lag, r.HasLag, r.MaxLag = time.Duration(lag.Int64)*time.Millisecond, lag.Valid, time.Duration(maxLag)*time.Millisecond
		return r, err
	}, query.Clauses(
		"SELECT "+d.Micros("m.minute")+", "+presentName+", m.worker, m.kind, m.release_name, m.host, m.state,",
		"  m.problems, m.topics, m.applied, m.duplicates, m.failed, m.died, m.lag_ms, m.max_lag_ms,",
		"  "+d.Micros("m.started_at")+", "+d.Micros("m.state_at")+", "+d.Micros("m.seen_at")+", "+warnings,
		"FROM "+tables,
		s.joinConsumers(),
		"WHERE m.width = ? AND m.minute >= ?",
		matches,
	), append(args, widthValue(width), s.sql.TimeValue(from))...)
}

// SumMinutes implements yekbar.MinuteStore. It groups in the order of the primary key, which
// needs no sorting.
func (s *Store) SumMinutes(ctx context.Context, width time.Duration, from time.Time) (sums []yekbar.WorkerMinute, err error) {
	return query.All(s.minutesReader(ctx), func(rows *sql.Rows) (yekbar.WorkerMinute, error) {
		var r yekbar.WorkerMinute
		var minute query.Instant
		var maxLag int64
		err := rows.Scan(&minute, &r.Consumer, &r.Applied, &r.Duplicates, &r.Failed, &r.Died, &maxLag)
		r.Minute, r.MaxLag = minute.Time, time.Duration(maxLag)*time.Millisecond
		return r, err
	}, query.Clauses(
		"SELECT "+s.sql.Micros("m.minute")+", "+presentName+", m.applied, m.duplicates, m.failed, m.died, m.max_lag_ms",
		"FROM (",
		"  SELECT minute, consumer_name, SUM(applied) AS applied, SUM(duplicates) AS duplicates,",
		"    SUM(failed) AS failed, SUM(died) AS died, MAX(max_lag_ms) AS max_lag_ms",
		"  FROM "+s.sql.Table(schema.WorkerMinutes),
		"  WHERE width = ? AND minute >= ?",
		"  GROUP BY minute, consumer_name",
		") m",
		s.joinConsumers(),
	), widthValue(width), s.sql.TimeValue(from))
}

// presentName selects the name that the consumer of the row m has now. It needs joinConsumers.
const presentName = "COALESCE(c.renamed_to, m.consumer_name)"

func (s *Store) joinConsumers() string {
	return "LEFT JOIN " + s.sql.Table(schema.Consumers) + " c ON c.consumer_name = m.consumer_name"
}

// minutesReader runs queries about minutes, if the tables have them.
func (s *Store) minutesReader(ctx context.Context) query.Func {
	return func(row func(*sql.Rows) error, text string, args ...any) error {
		err := s.needVersion(ctx, query.MinutesVersion)
		if err == nil {
			err = s.read(ctx, row, text, args...)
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
