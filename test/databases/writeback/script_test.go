package writeback_test

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// script returns a handler that sends statements. A SELECT returns a number, which later statements
// have as {n}; without a row that is 0. {id} is the message's ID, and {serial} or $1 the number at its end.
//
// Some steps are special: "below 30" ends the handler unless {n} is below 30, and "Conn" calls that
// method of pgx. "Conn: …" sends a statement through it, and "PgConn: …" does so past pgx's tracers.
func script(steps ...string) handler {
	return func(ctx context.Context, tx querier, m *yekbar.Message) (err error) {
		n := 0
		for _, step := range steps {
			step = strings.NewReplacer("{n}", strconv.Itoa(n), "{id}", m.ID, "{serial}", serialOf(m)).Replace(step)
			var args []any
			if strings.Contains(step, "$1") {
				args = []any{must.Get(strconv.Atoi(serialOf(m)))}
			}

			first, rest, _ := strings.Cut(step, " ")
			switch first {
			case "below":
				if n >= must.Get(strconv.Atoi(rest)) {
					return nil
				}
			case "Conn":
				_ = connOf(tx)
			case "Conn:":
				_, err = connOf(tx).Exec(ctx, rest)
			case "PgConn:":
				err = connOf(tx).PgConn().Exec(ctx, rest).Close()
			case "SELECT", "WITH":
				n, err = tx.number(ctx, step, args...)
				if errors.Is(err, sql.ErrNoRows) {
					err = nil
				}
				think()
			default:
				err = tx.exec(ctx, step, args...)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

func serialOf(m *yekbar.Message) string { return m.ID[strings.LastIndex(m.ID, "-")+1:] }

// These are steps of scripts.
const (
	find       = "SELECT units FROM stock WHERE id = 1"
	save       = "UPDATE stock SET units = {n} - 1 WHERE id = 1"
	countSeats = "SELECT count(*) FROM seats"
	ifRoom     = "below 30"
	addSeat    = "INSERT INTO seats VALUES ('{id}')"

	lockShow = "SELECT id FROM shows WHERE id = 1 FOR UPDATE"

	// Each message has an order of its own, so this lock keeps no other message away.
	lockOrder = "SELECT id FROM orders WHERE id = {serial} FOR UPDATE"
)

// addOrders makes the table orders, with a row for each message.
func (s *site) addOrders() {
	rows := make([]string, 2*orders)
	for i := range rows {
		rows[i] = "(" + strconv.Itoa(i) + ", 1, 0, 0)"
	}
	s.exec(
		"CREATE TABLE orders (id INT PRIMARY KEY, article INT NOT NULL, shipped INT NOT NULL, cancelled INT NOT NULL)",
		"INSERT INTO orders VALUES "+strings.Join(rows, ", "),
	)
}

// inDialect returns the statement for the site's database. That of SQLite may be "".
func (s *site) inDialect(postgreSQL, mariaDB, sqlite string) string {
	return map[sqlstore.Dialect]string{sqlstore.PostgreSQL: postgreSQL, sqlstore.MariaDB: mariaDB, sqlstore.SQLite: sqlite}[s.dialect]
}

// wantAllTaken runs a script that takes one unit for each message.
func (s *site) wantAllTaken(name string, steps ...string) {
	s.run(name, func(s *site) {
		s.work(script(steps...), 1, messages(orders))
		s.wantTaken(orders)
	})
}

// besideProgram calls test while another program sends a statement over two connections, without a pause.
func (s *site) besideProgram(statement string, test func()) {
	ctx, stop := context.WithCancel(s.Context())
	var running, started sync.WaitGroup
	defer running.Wait()
	defer stop()

	for range 2 {
		started.Add(1)
		hasStarted := sync.OnceFunc(started.Done)
		running.Go(func() {
			defer hasStarted()
			for ctx.Err() == nil {
				if err := s.pool.exec(s.Context(), statement); err != nil {
					s.Errorf("the other program fails: %v", err)
					return
				}
				hasStarted()
			}
		})
	}
	started.Wait()
	test()
}
