package bench

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// minimal is the name of the reference on databases other than PostgreSQL.
const minimal = "minimal loop"

// sqlStyles are the styles of databases that only database/sql can reach.
var sqlStyles = map[string]style{
	minimal:     {1, true, minimalLoop},
	"ordinary":  {1, false, ordinarySQL},
	"batch":     {batch, false, ordinarySQL},
	"batch-set": {batch, false, setSQL},
}

// guarded returns a pool like that of a program that uses sqlstore.
func (w *workload) guarded(clients int) *sql.DB {
	if w.dialect != schema.PostgreSQL {
		return w.at.Open(nil)
	}
	return sql.OpenDB(sqlstore.Guard(stdlib.GetConnector(*w.pool.Config().ConnConfig)))
}

func (w *workload) takeSQL() string {
	if w.dialect == schema.PostgreSQL {
		return w.take()
	}
	return "UPDATE " + w.stock() + " SET units = units - 1 WHERE id = ?"
}

// overSQL returns a process for a consumer over sqlstore.
func (w *workload) overSQL(clients int, consumer func(*sqlstore.Store) (*yekbar.Consumer[*sql.Tx], error)) (process, func() error, error) {
	db := w.guarded(clients)
	if w.dialect != schema.SQLite {
		db.SetMaxOpenConns(clients)
		db.SetMaxIdleConns(clients)
	}
	do, err := through(consumer(sqlstore.New(db, w.at.Dialect, w.config())))
	return do, db.Close, err
}

// ordinarySQL is ordinary over sqlstore.
func ordinarySQL(_ context.Context, w *workload, clients int) (process, func() error, error) {
	take := w.takeSQL()
	return w.overSQL(clients, func(s *sqlstore.Store) (*yekbar.Consumer[*sql.Tx], error) {
		return yekbar.NewConsumer("bench", s, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			for _, line := range lines(m) {
				if _, err := tx.ExecContext(ctx, take, line); err != nil {
					return err
				}
			}
			if m.Type == failing {
				return errFailing
			}
			return nil
		}, yekbar.Config{})
	})
}

// setSQL uses a BatchHandler that changes all rows with one statement.
func setSQL(_ context.Context, w *workload, clients int) (process, func() error, error) {
	return w.overSQL(clients, func(s *sqlstore.Store) (*yekbar.Consumer[*sql.Tx], error) {
		return yekbar.NewBatchConsumer("bench", s, func(ctx context.Context, tx *sql.Tx, ms []*yekbar.Message) error {
			ids, units, err := sum(ms)
			if err != nil {
				return err
			}
			var cases, in strings.Builder
			for i, id := range ids {
				fmt.Fprintf(&cases, " WHEN %d THEN %d", id, units[i])
				fmt.Fprintf(&in, ",%d", id)
			}
			_, err = tx.ExecContext(ctx, "UPDATE "+w.stock()+" SET units = units - CASE id"+cases.String()+" END WHERE id IN ("+in.String()[1:]+")")
			return err
		}, yekbar.Config{})
	})
}

// sum returns how many units the messages take from each row, in the order of
// the rows.
func sum(ms []*yekbar.Message) (ids []int32, units []int64, err error) {
	all := map[int32]int64{}
	for i, m := range ms {
		if m.Type == failing {
			return nil, nil, &yekbar.BatchError{Index: i, Err: errFailing}
		}
		for _, line := range lines(m) {
			id, err := strconv.ParseInt(line, 10, 32)
			if err != nil {
				return nil, nil, &yekbar.BatchError{Index: i, Err: err}
			}
			if _, known := all[int32(id)]; !known {
				ids = append(ids, int32(id))
			}
			all[int32(id)]++
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		units = append(units, all[id])
	}
	return ids, units, nil
}

// minimalLoop does only what is needed to apply a message once: a prepared
// INSERT and UPDATE between BEGIN and COMMIT. Each client has its own
// connection.
func minimalLoop(ctx context.Context, w *workload, clients int) (_ process, _ func() error, err error) {
	db := w.at.Plain()
	if w.dialect == schema.SQLite {
		clients = 1 // only one connection can write
	}
	free := make(chan *loop, clients)
	closeAll := func() error {
		for range len(free) {
			(<-free).conn.Close()
		}
		db.Close() // the server then forgets the prepared statements
		return nil
	}
	for range clients {
		l, err := w.newLoop(ctx, db)
		if err != nil {
			return nil, nil, errors.Join(err, closeAll())
		}
		free <- l
	}
	return one(func(ctx context.Context, m *yekbar.Message) error {
		l := <-free
		defer func() { free <- l }()
		return l.process(ctx, m)
	}), closeAll, nil
}

// A loop is the connection of a client, with its prepared statements.
type loop struct {
	conn        *sql.Conn
	begin       string
	claim, take *sql.Stmt
}

func (w *workload) newLoop(ctx context.Context, db *sql.DB) (l *loop, err error) {
	l = &loop{begin: "BEGIN"}
	if w.dialect == schema.SQLite {
		l.begin = "BEGIN IMMEDIATE"
	}
	if l.conn, err = db.Conn(ctx); err != nil {
		return nil, err
	}
	if l.claim, err = l.conn.PrepareContext(ctx, "INSERT INTO "+w.claims()+" (consumer_name, message_id, state, fingerprint) VALUES ('bench', ?, 'applied', ?)"); err != nil {
		return nil, errors.Join(err, l.conn.Close())
	}
	if l.take, err = l.conn.PrepareContext(ctx, w.takeSQL()); err != nil {
		return nil, errors.Join(err, l.claim.Close(), l.conn.Close())
	}
	return l, nil
}

func (l *loop) process(ctx context.Context, m *yekbar.Message) error {
	if _, err := l.conn.ExecContext(ctx, l.begin); err != nil {
		return err
	}
	if _, err := l.claim.ExecContext(ctx, m.ID, m.Fingerprint()); err != nil {
		return err
	}
	for _, line := range lines(m) {
		if _, err := l.take.ExecContext(ctx, line); err != nil {
			return err
		}
	}
	_, err := l.conn.ExecContext(ctx, "COMMIT")
	return err
}
