package storetest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

func boundaryChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "SQL that ends the transaction is reported as ErrBoundary", run: sqlEnds[Tx]},
		{name: "after SQL that may end the transaction, everything or nothing is stored", run: sqlMayEnd[Tx]},
		{name: "a method that ends the transaction is reported as ErrBoundary", run: methodEnds[Tx], single: true},
		{name: "savepoints that are set with SQL work, as in ORMs", run: sqlSavepoints[Tx]},
	}
}

// endings returns lists of statements that end the transaction. The statements
// after the first one would run outside it, or in another transaction.
func endings(dialect string) [][]string {
	common := [][]string{
		{"COMMIT"}, {"commit"}, {" \n/* c */ COMMIT ;"}, {"-- c\nCOMMIT"}, {"ROLLBACK"}, {"rollback;"},
		{"ROLLBACK", "BEGIN"}, {"COMMIT", "BEGIN"},
	}
	switch dialect {
	case "postgresql":
		return append(common, []string{"END"}, []string{"ABORT"}, []string{"COMMIT WORK"}, []string{"COMMIT AND CHAIN"}, []string{"ROLLBACK AND CHAIN"},
			[]string{"/* /* nested */ */ COMMIT"})
	case "mariadb":
		return append(common, []string{"COMMIT AND CHAIN"}, []string{"ROLLBACK AND CHAIN"}, []string{"COMMIT WORK"}, []string{"BEGIN"}, []string{"START TRANSACTION"},
			[]string{"# c\nCOMMIT"}, []string{"SET autocommit = 1"}, []string{"SET @@session.autocommit=ON"}, []string{"set @x = 1, autocommit=1"},
			[]string{"CREATE TABLE storetest_implicit (n INT PRIMARY KEY)"}, []string{"DROP TABLE IF EXISTS storetest_implicit"},
			[]string{"TRUNCATE TABLE storetest_implicit"}, []string{"ALTER TABLE storetest_implicit ADD COLUMN m INT"},
			[]string{"ANALYZE TABLE storetest_implicit"}, []string{"FLUSH TABLES"}, []string{"LOCK TABLES storetest_implicit WRITE"})
	case "sqlite":
		return append(common, []string{"END"}, []string{"COMMIT TRANSACTION"}, []string{"END TRANSACTION"}, []string{"ROLLBACK TRANSACTION"})
	}
	return common
}

// possibleEndings returns statements that end the transaction with some
// databases and drivers only. Elsewhere they are refused, fail or do no harm.
func possibleEndings(dialect string) [][]string {
	common := [][]string{{"SELECT 1; COMMIT"}, {"ROLLBACK; BEGIN"}}
	switch dialect {
	case "postgresql":
		return append(common, []string{"BEGIN"}, []string{"START TRANSACTION"}, []string{"PREPARE TRANSACTION 'storetest'"}, []string{"DO $$ BEGIN COMMIT; END $$"},
			[]string{"CREATE TEMPORARY TABLE storetest_temporary (n INT)"})
	case "mariadb":
		return append(common, []string{"CREATE TEMPORARY TABLE storetest_temporary (n INT PRIMARY KEY)"}, []string{"SELECT 'COMMIT'"}, []string{"SELECT 1 /*! ; */"},
			[]string{"/*!50000 COMMIT */"}, []string{"/*M! COMMIT */"}, []string{"PREPARE p FROM 'COMMIT'", "EXECUTE p"}, []string{"EXECUTE IMMEDIATE 'COMMIT'"})
	case "sqlite":
		return append(common, []string{"BEGIN"}, []string{"BEGIN IMMEDIATE"}, []string{"CREATE TABLE storetest_transactional (n INT)"})
	}
	return common
}

func (e *env[Tx]) needSQL() {
	e.Helper()
	if e.Exec == nil || e.fixture.Dialect == "" {
		e.Skip("the Instance has no Exec, or the Fixture no Dialect")
	}
}

func sqlEnds[Tx any](e *env[Tx]) {
	e.needSQL()
	for _, stmts := range endings(e.fixture.Dialect) {
		e.tryEnding(strings.Join(stmts, "; then "), func(ctx context.Context, tx Tx) error { return e.execAll(ctx, tx, stmts) })
	}
}

func methodEnds[Tx any](e *env[Tx]) {
	if len(e.Ends) == 0 {
		e.Skip("the Instance has no Ends")
	}
	for _, name := range slices.Sorted(maps.Keys(e.Ends)) {
		e.tryEnding(name, e.Ends[name])
	}
}

func (e *env[Tx]) execAll(ctx context.Context, tx Tx, stmts []string) error {
	var errs []error
	for _, stmt := range stmts {
		errs = append(errs, e.Exec(ctx, tx, stmt))
	}
	return errors.Join(errs...)
}

// tryEnding ends the transaction between two changes of a handler. First the
// handler hides the error, then it returns it.
func (e *env[Tx]) tryEnding(what string, end func(context.Context, Tx) error) {
	e.Helper()
	for _, hide := range []bool{true, false} {
		err := e.tryBreaking(what, hide, end)
		if err == nil {
			e.Errorf("a handler ended its transaction with %q (it hides the error: %v), and the attempt returned no error", what, hide)
			continue
		}
		// Without a guard, the store may see a ROLLBACK or a failed statement as
		// just that. tryBreaking has checked that everything or nothing is stored.
		if !errors.Is(err, yekbar.ErrBoundary) && !e.fixture.Unguarded {
			e.Errorf("a handler ended its transaction with %q (it hides the error: %v), and the attempt returned %q; want an error that wraps ErrBoundary", what, hide, err)
		}
	}
}

// tryBreaking calls end between two changes of a handler, and returns the
// attempt's error. It checks that everything or nothing was stored, unless the
// error says that a part may be stored.
func (e *env[Tx]) tryBreaking(what string, hide bool, end func(context.Context, Tx) error) error {
	e.Helper()
	claims, err := e.Claims(e.ctx)
	if err != nil {
		e.Fatalf("Instance.Claims returned error %v", err)
	}
	id := fmt.Sprintf("%s, hidden: %v", what, hide)
	sum := sha256.Sum256([]byte(id))
	key := "n-" + hex.EncodeToString(sum[:]) // a new counter, because others may have changes that escaped earlier
	_, err = e.settle(claimsOf(id), func(ctx context.Context, tx Tx, _ []int) error {
		if err := e.Add(ctx, tx, key, 1); err != nil {
			return err
		}
		if err := end(ctx, tx); err != nil && !hide {
			return err
		}
		if err := e.Add(ctx, tx, key, 1); err != nil && !hide {
			return err
		}
		return nil
	})
	var b *yekbar.BoundaryError
	if errors.As(err, &b) && b.Escaped {
		return err // a part may be stored, so nothing can be checked
	}
	want := 0
	if err == nil {
		want = 1
	}
	e.wantClaims(claims + want)
	e.wantCounter(key, 2*want)
	if e.Failed() {
		e.Fatalf("these are the effects of a handler that executed %q between two changes (it hides the error: %v); the attempt returned error %v", what, hide, err)
	}
	if fresh := e.apply(id, e.adds(key)); fresh == (err == nil) {
		e.Errorf("a handler executed %q (it hides the error: %v), and the attempt returned error %v; Fresh of the next delivery is %v, want %v", what, hide, err, fresh, err != nil)
	}
	return err
}

func sqlMayEnd[Tx any](e *env[Tx]) {
	e.needSQL()
	for _, stmts := range possibleEndings(e.fixture.Dialect) {
		for _, hide := range []bool{true, false} {
			_ = e.tryBreaking(strings.Join(stmts, "; then "), hide, func(ctx context.Context, tx Tx) error { return e.execAll(ctx, tx, stmts) })
		}
	}
}

func sqlSavepoints[Tx any](e *env[Tx]) {
	e.needSQL()
	e.apply("m-0", func(ctx context.Context, tx Tx, _ []int) error { return e.Insert(ctx, tx, "taken") })
	const fail = "(a statement that fails)"
	for i, c := range []struct {
		stmts     []string
		recovered bool // a rollback to a savepoint undid every failure
	}{
		{[]string{"SAVEPOINT sp1", fail, "ROLLBACK TO SAVEPOINT sp1"}, true},
		{[]string{"SAVEPOINT sp1", fail, "ROLLBACK TO SAVEPOINT sp1", "RELEASE SAVEPOINT sp1"}, true},
		{[]string{"savepoint sp1;", fail, "rollback to sp1;"}, true},
		{[]string{"SAVEPOINT sp1", "RELEASE SAVEPOINT sp1"}, true},
		{[]string{"SAVEPOINT sp1", "SAVEPOINT sp2", fail, "ROLLBACK TO SAVEPOINT sp1"}, true},
		{[]string{"SAVEPOINT sp1", "SAVEPOINT sp2", fail, "ROLLBACK TO SAVEPOINT sp2", "RELEASE SAVEPOINT sp1"}, true},
		{[]string{"SAVEPOINT sp1", fail, "ROLLBACK TO SAVEPOINT sp1", fail, "ROLLBACK TO SAVEPOINT sp1"}, true},
		{[]string{"SAVEPOINT sp1", fail, "ROLLBACK TO SAVEPOINT sp1", fail}, false},
		{[]string{"SAVEPOINT sp1", fail, "RELEASE SAVEPOINT sp1"}, false},
		{[]string{fail, "SAVEPOINT sp1", "ROLLBACK TO SAVEPOINT sp1"}, false},
		{[]string{"SAVEPOINT sp1", "RELEASE SAVEPOINT sp1", fail, "ROLLBACK TO SAVEPOINT sp1"}, false},
	} {
		id, key := fmt.Sprintf("m-%d", i+1), fmt.Sprintf("n-%d", i+1)
		fn := func(ctx context.Context, tx Tx, _ []int) error {
			if err := e.Add(ctx, tx, key, 1); err != nil {
				return err
			}
			for _, stmt := range c.stmts {
				if stmt == fail {
					_ = e.Insert(ctx, tx, "taken")
					continue
				}
				if err := e.Exec(ctx, tx, stmt); err != nil && c.recovered {
					return fmt.Errorf("%s: %w", stmt, err)
				}
			}
			if err := e.Add(ctx, tx, key, 1); err != nil && c.recovered {
				return err
			}
			return nil
		}
		_, err := e.settle(claimsOf(id), fn)
		switch {
		case c.recovered && err != nil:
			e.Errorf("a handler executed %q, and the attempt returned error %v; want none, because a savepoint undid each failure", c.stmts, err)
			continue
		case !c.recovered && !errors.Is(err, yekbar.ErrRolledBack):
			e.Errorf("a handler executed %q, and the attempt returned error %v; want one that wraps ErrRolledBack, because no savepoint undid the last failure", c.stmts, err)
		}
		if c.recovered {
			e.wantCounter(key, 2)
		} else {
			e.wantCounter(key, 0)
		}
		if fresh := e.apply(id, e.adds(key)); fresh == c.recovered {
			e.Errorf("a handler executed %q, and Fresh of the next delivery is %v, want %v", c.stmts, fresh, !c.recovered)
		}
	}
}
