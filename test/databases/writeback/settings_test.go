package writeback_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func TestAConsumerHasItsOwnIsolation(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		s.exec("CREATE TABLE counts (seen int)")
		s.target.ReadCommitted = true
		ofStore := s.target.open(s.Context())
		s.Cleanup(ofStore.close)

		for _, store := range []yekbar.Store[querier]{s.store, ofStore.store} {
			for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelRepeatableRead, sql.LevelSerializable} {
				check := "SELECT 1 / (current_setting('transaction_isolation') = '" + strings.ToLower(level.String()) + "')::int"
				config := yekbar.Config{Isolation: level}
				must.Get(must.Get(yekbar.NewConsumer(newName(), store, script(find, save, countSeats, addSeat, check), config)).Process(s.Context(), messages(1)[0]))

				statements := func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) {
					return []yekbar.Statement{{SQL: check}}, nil
				}
				must.Get(must.Get(yekbar.NewStatementConsumer(newName(), store, statements, config)).Process(s.Context(), messages(1)[0]))
			}
		}

		// This is the wrong twin of TestACountAfterALockSeesAnotherProgramsSeat.
		if s.missedSeats([]string{lockShow, countSeats}, yekbar.Config{Isolation: sql.LevelSerializable}) == 0 {
			s.Error("a count in a snapshot has missed no seat")
		}
	})
}

func TestTheLogNamesTheProtectionOnce(t *testing.T) {
	onServers(t, func(s *site) {
		raised := "REPEATABLE READ"
		if s.dialect == sqlstore.MariaDB {
			raised = "SERIALIZABLE"
		}

		const findLogged = "SELECT units FROM stock WHERE id = ?"
		for _, c := range []struct {
			steps           []string
			what, statement string
		}{
			{steps: []string{takeUnit}},
			{[]string{lockShow, countSeats, addSeat}, "locks of its own", countSeats},
			{[]string{find, save}, raised, findLogged},
			{[]string{countSeats, addSeat}, "SERIALIZABLE", countSeats},
			{[]string{lockShow, find, save}, "gets a lock", findLogged},
			{[]string{lockShow, "SELECT max(units) FROM stock", save}, "locks of its own", "SELECT max(units) FROM stock"},
		} {
			lines := make(chan string, 100)
			consumer := s.consumerWithLevels(script(c.steps...), lines)
			for _, m := range messages(5) {
				must.Get(consumer.Process(s.Context(), m))
			}

			if want := min(len(c.what), 1); len(lines) != want {
				s.Errorf("%q: the log has %d lines, want %d", c.steps, len(lines), want)
			} else if want > 0 {
				line := <-lines
				if !strings.Contains(line, c.what) || !strings.Contains(line, c.statement) || !strings.Contains(line, consumer.Name()) {
					s.Errorf("%q: the log has %s", c.steps, line)
				}
			}
		}
	})
}
