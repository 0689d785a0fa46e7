package servers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
)

// A database was created for a test, and is lent to further tests after it.
type database struct {
	shelf shelf
	url   string
	reset resetFunc
	drop  func(context.Context) error
}

// A resetFunc ends all sessions of a database, and undoes a test's changes. It reports
// whether it could undo all of them.
type resetFunc func(context.Context) (clean bool, err error)

// A shelf names the databases that can stand in for each other.
type shelf struct {
	kind     Kind
	migrated bool
	own      *Server // nil for the shared server
}

// idle has the databases that tests have returned. To create and drop one for each test
// took most of the tests' time.
var idle = struct {
	sync.Mutex
	of map[shelf][]database
}{of: map[shelf][]database{}}

// recycled returns a lend for empty databases of PostgreSQL, also behind PgBouncer.
func recycled(kind Kind) lend {
	return func(ctx context.Context, admin string) (string, func(context.Context) error, error) {
		from := shelf{kind: kind}
		if d, ok := takeIdle(from); ok {
			return d.url, d.recycle, nil
		}
		url, drop, err := fresh(createPostgreSQL)(ctx, admin)
		return url, database{shelf: from, url: url, reset: emptyPostgreSQL(url), drop: drop}.recycle, err
	}
}

// takeIdle removes a database from a shelf, and reports whether there was one.
func takeIdle(from shelf) (database, bool) {
	idle.Lock()
	defer idle.Unlock()
	all := idle.of[from]
	if len(all) == 0 {
		return database{}, false
	}
	idle.of[from] = all[:len(all)-1]
	return all[len(all)-1], true
}

// recycle resets a database for another test. If something may be left in it, it drops it.
func (d database) recycle(ctx context.Context) error {
	clean, err := d.reset(ctx)
	if err != nil || !clean {
		return errors.Join(err, d.drop(ctx))
	}
	idle.Lock()
	defer idle.Unlock()
	idle.of[d.shelf] = append(idle.of[d.shelf], d)
	return nil
}

// dropIdle drops the idle databases. A server that this package did not start would
// keep them. Each DROP DATABASE waits for a checkpoint and for the sessions of all other test
// packages, so they wait together.
func dropIdle(ctx context.Context) error {
	idle.Lock()
	defer idle.Unlock()

	// The databases in a test's own server have ended with that server.
	maps.DeleteFunc(idle.of, func(s shelf, _ []database) bool { return s.own != nil })

	all := slices.Concat(slices.Collect(maps.Values(idle.of))...)
	clear(idle.of)
	errs := make([]error, len(all))
	var wait sync.WaitGroup
	for i, d := range all {
		wait.Go(func() { errs[i] = d.drop(ctx) })
	}
	wait.Wait()
	err := errors.Join(errs...)
	if err != nil && ctx.Err() != nil { // that says nothing about this package's tests
		fmt.Fprintln(os.Stderr, "A database server is busy, so unused databases named yekbar_… may be left in it:", err)
		return nil
	}
	return err
}
