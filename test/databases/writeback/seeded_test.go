package writeback_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// This file makes handlers from a seed. Their changes commute, so every order of the messages has the
// same result if they run one by one.

// counters are tables with one row. Each has a view, and a function and a procedure for its value.
var counters = []string{"apples", "pears", "plums"}

func (s *site) addSeededTables() {
	s.addOrders()
	s.exec("CREATE TABLE tickets (number INT NOT NULL)", "CREATE VIEW last_ticket AS SELECT coalesce(max(number), 0) AS n FROM tickets")
	for _, table := range counters {
		for _, statement := range []string{
			"CREATE TABLE {t} (id INT PRIMARY KEY, n INT NOT NULL)",
			"CREATE VIEW {t}_view AS SELECT id, n AS amount FROM {t}",
			s.inDialect(
				"CREATE FUNCTION {t}_get() RETURNS int LANGUAGE sql AS 'SELECT n FROM {t}'",
				"CREATE FUNCTION {t}_get() RETURNS INT READS SQL DATA RETURN (SELECT n FROM {t})", ""),
			s.inDialect(
				"CREATE PROCEDURE {t}_set(v int) LANGUAGE sql AS 'UPDATE {t} SET n = v'",
				"CREATE PROCEDURE {t}_set(v INT) UPDATE {t} SET n = v", ""),
		} {
			s.exec(strings.ReplaceAll(statement, "{t}", table))
		}
	}
}

// The kinds of handlers that rule 19 covers.
const (
	withoutLocks = iota // it may read in any way, but sums before its first UPDATE
	withOddLocks        // its locks cover nothing, so it reads rows from their tables
	withOneLock         // all handlers take one lock first, and may then do anything
)

// makeScript returns the steps of a handler.
func makeScript(r *rand.Rand, kind int, d sqlstore.Dialect) (steps []string) {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	sometimes := func(more ...string) {
		if r.IntN(2) == 0 {
			steps = append(steps, more...)
		}
	}

	reads := []string{"SELECT n FROM {t} WHERE id = 1", "SELECT n FROM {t} c ORDER BY c.id LIMIT 1", "SELECT n FROM {t}"}
	writes := []string{"UPDATE {t} SET n = {n} + 1 WHERE id = 1", "UPDATE {t} SET n = n + 1", "CALL {t}_set({n} + 1)"}
	if kind == withOddLocks {
		reads = append(reads, "SELECT n FROM {t} WHERE id = 1 FOR UPDATE")
	} else {
		reads = append(reads,
			"SELECT amount FROM {t}_view", "SELECT {t}_get()", "SELECT sum(n) FROM {t}",
			"SELECT n FROM {t} JOIN shows USING (id)", "WITH c AS (SELECT n FROM {t}) SELECT n FROM c")
		upsert := "INSERT INTO {t} VALUES (1, {n} + 1) ON CONFLICT (id) DO UPDATE SET n = excluded.n"
		if d == sqlstore.MariaDB {
			upsert = "REPLACE INTO {t} VALUES (1, {n} + 1)"
		}
		writes = append(writes, "UPDATE {t}_view SET amount = {n} + 1", upsert)
	}

	sometimes("SELECT sold FROM shows")
	if kind == withOneLock {
		sometimes("SELECT count(*) FROM tickets")
		steps = append(steps, lockShow)
	}
	if kind != withOddLocks {
		sometimes(pick("SELECT count(*) FROM tickets", "SELECT n FROM last_ticket"), "INSERT INTO tickets VALUES ({n} + 1)")
	}

	// These steps keep {n}, so they may stand between a read and its write.
	asides := []string{"UPDATE orders SET shipped = shipped + 1 WHERE id = {serial}", "SELECT {n} FROM shows"}
	if kind != withoutLocks {
		asides = append(asides, "SELECT {n} FROM orders WHERE id = {serial} FOR UPDATE")
	}
	for _, table := range counters {
		sometimes(pick(asides...))
		if r.IntN(3) > 0 {
			steps = append(steps, strings.ReplaceAll(pick(reads...), "{t}", table))
			sometimes(pick(asides...))
			steps = append(steps, strings.ReplaceAll(pick(writes...), "{t}", table))
		}
	}
	sometimes(pick(asides...))
	return steps
}

// makeScripts returns the scripts of one consumer, which its messages take in turn.
func makeScripts(seed uint64, d sqlstore.Dialect) (scripts [][]string) {
	r := rand.New(rand.NewPCG(seed, 19))
	allLock := r.IntN(4) == 0
	for range 1 + r.IntN(3) {
		kind := r.IntN(withOneLock)
		if allLock {
			kind = withOneLock
		}
		scripts = append(scripts, makeScript(r, kind, d))
	}
	return scripts
}

// resultOf applies messages with the scripts, and returns the figures of the tables. Together, two
// consumers stand for two processes.
func (s *site) resultOf(scripts [][]string, together bool) (result []int) {
	s.exec("DELETE FROM tickets", "UPDATE orders SET shipped = 0")
	for _, table := range counters {
		s.exec("DELETE FROM "+table, "INSERT INTO "+table+" VALUES (1, 0)")
	}

	serial := func(m *yekbar.Message) int { return must.Get(strconv.Atoi(serialOf(m))) }
	h := func(ctx context.Context, tx querier, m *yekbar.Message) error {
		return script(scripts[serial(m)%len(scripts)]...)(ctx, tx, m)
	}
	consumers := []*yekbar.Consumer[querier]{s.consumer(h), s.consumer(h)}
	process := func(m *yekbar.Message) {
		// A message may give up after many conflicts. A worker would try it again too.
		for range 20 {
			_, err := consumers[serial(m)/4%2].Process(s.Context(), m)
			if yekbar.CountsAsAttempt(err) {
				s.Errorf("%q: %v", scripts, err)
			}
			if !errors.Is(err, yekbar.ErrTransient) {
				return
			}
		}
	}

	if ms := messages(2 * connections); together {
		inParallel(ms, process)
	} else {
		for _, m := range ms {
			process(m)
		}
	}

	queries := []string{"SELECT count(DISTINCT number) FROM tickets", "SELECT n FROM last_ticket", "SELECT sum(shipped) FROM orders"}
	for _, table := range counters {
		queries = append(queries, "SELECT n FROM "+table)
	}
	for _, query := range queries {
		result = append(result, must.Get(s.pool.number(s.Context(), query)))
	}
	return result
}

// differenceAt returns how the handlers of a seed go wrong if they run together, or "".
func (s *site) differenceAt(seed uint64) string {
	scripts := makeScripts(seed, s.dialect)
	oneByOne := s.resultOf(scripts, false)
	together := s.resultOf(scripts, true)
	if slices.Equal(oneByOne, together) {
		return ""
	}
	return fmt.Sprintf("seed %d gives %v together, and %v one by one, with the scripts %q", seed, together, oneByOne, scripts)
}

func TestSeededHandlersGiveTheResultOfOneByOne(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 6
	}

	onServers(t, func(s *site) {
		s.addSeededTables()
		for seed := range seeds {
			if difference := s.differenceAt(seed); difference != "" {
				s.Error(difference)
			}
		}

		// The wrong twin has no protection.
		s.target.ReadCommitted = true
		s.reopen()
		for seed := range seeds {
			if s.differenceAt(seed) != "" {
				return
			}
		}
		s.Error("no seed goes wrong at READ COMMITTED")
	})
}
