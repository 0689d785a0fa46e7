package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
)

// A repository may have another pool than the store. If that pool leads to the same database, its
// statements miss the handler's transaction by mistake. Addresses don't tell, because of aliases
// and poolers. So both pools are asked which database they reach.

const (
	// rereadWait is how long a handler waits for an answer of the store's own pool.
	rereadWait = 250 * time.Millisecond
	// After quickTries comparisons have failed, each further one waits for retryPause.
	quickTries = 3
	retryPause = 10 * time.Minute
	// maxOtherPools is how many pools are remembered before the memory starts again.
	maxOtherPools = 4096
)

// placeQueries return a text that is equal for all connections to one database. It differs for a
// replica, and for a copy of the database. It is empty for a database in memory.
var placeQueries = map[Dialect]string{
	PostgreSQL: "SELECT pg_catalog.concat(pg_catalog.current_database(), ' ', pg_catalog.timestamptz_send(pg_catalog.pg_postmaster_start_time()))",
	MariaDB:    "SELECT CONCAT_WS(' ', DATABASE(), @@hostname, @@port, @@server_id)",
	SQLite:     "SELECT file FROM pragma_database_list WHERE name = 'main'",
}

// readOnlyQueries return "on" or "1" for a session that can't write. MySQL knows only the first name
// of its setting, and MariaDB before 11.1 only the second.
var readOnlyQueries = map[Dialect][]string{
	PostgreSQL: {"SELECT pg_catalog.current_setting('transaction_read_only')"},
	MariaDB:    {"SELECT @@transaction_read_only", "SELECT @@tx_read_only"},
	SQLite:     {"SELECT query_only FROM pragma_query_only"},
}

// otherPools remembers for each pool of a repository whether it leads to the store's database, and
// whether it is read-only.
type otherPools struct {
	ownPlace atomic.Value // the store's last answer to its placeQueries

	mu     sync.Mutex
	byPool map[any]comparison
}

type comparison struct {
	decided  bool
	same     bool
	readOnly bool // asked only if same is set
	tries    int
	triedAt  time.Time
}

// SameDatabase is for handlertx.CheckOtherPool. It reports whether a pool leads to the store's
// database, and remembers that. A pool that doesn't answer counts as one of another database.
func (s *backend) SameDatabase(ctx context.Context, pool any, ask handlertx.Ask) bool {
	c := s.otherPools.get(pool)
	resting := c.tries >= quickTries && time.Since(c.triedAt) < retryPause
	if c.decided || resting {
		return c.same
	}

	same, err := s.comparePlaces(ctx, ask)
	readOnly := false
	if same {
		readOnly, err = s.isReadOnly(ctx, ask)
	}
	s.otherPools.set(pool, comparison{decided: err == nil, same: same, readOnly: readOnly, tries: c.tries + 1, triedAt: time.Now()})
	return same
}

// OnlyReads is for handlertx.CheckOtherPool, after SameDatabase. It reports whether a statement
// on that pool may pass as a read. From doesn't see the statements of a transaction. So a
// transaction passes only if the server would refuse a change, because it or its pool is read-only.
func (s *backend) OnlyReads(pool any, statement string) bool {
	access := sqlscan.AccessOf(s.dialect, statement)
	return access == sqlscan.Reads || (access == sqlscan.MayWrite && s.otherPools.get(pool).readOnly)
}

// UsesOverPool is for handlertx.
func (s *backend) UsesOverPool(ctx context.Context, statement string, ask handlertx.Ask) ([]writeback.Use, error) {
	var asker sqlscan.Asker
	if f := s.flavor.Load(); ask != nil && (f == nil || f.vitess == nil) {
		asker = ask
	}
	return s.catalogs.Of("").Uses(ctx, s.dialect, statement, asker)
}

// askValue returns the only value of a query.
func askValue(ctx context.Context, ask handlertx.Ask, query string) (string, error) {
	rows, err := ask(ctx, query)
	if err != nil || len(rows) == 0 {
		return "", cmp.Or(err, sql.ErrNoRows)
	}
	return rows[0][0], nil
}

func (s *backend) isReadOnly(ctx context.Context, ask handlertx.Ask) (_ bool, err error) {
	for _, query := range readOnlyQueries[s.dialect] {
		var setting string
		if setting, err = askValue(ctx, ask, query); err == nil {
			return strings.EqualFold(setting, "on") || setting == "1", nil
		}
	}
	return false, err
}

func (s *backend) comparePlaces(ctx context.Context, ask handlertx.Ask) (same bool, err error) {
	place, err := askValue(ctx, ask, placeQueries[s.dialect])
	if err != nil || place == "" {
		return false, err
	}

	// The store's own answer is from its start. If only the server differs, that may have
	// restarted or failed over since.
	own, _ := s.otherPools.ownPlace.Load().(string)
	name, _, _ := strings.Cut(place, " ")
	if place != own && (own == "" || strings.HasPrefix(own, name+" ")) {
		own, err = s.rereadPlace(ctx)
	}
	return place == own, err
}

// rereadPlace is readPlace for a handler, which holds a connection of the store's pool. All others
// may be in use too, so it waits only briefly, and the query goes on without it.
func (s *backend) rereadPlace(ctx context.Context) (place string, err error) {
	answer := make(chan string, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		if place, err := s.readPlace(ctx, s.db); err == nil {
			answer <- place
		}
	}()

	select {
	case place = <-answer:
		return place, nil
	case <-time.After(rereadWait):
		return "", context.DeadlineExceeded
	}
}

// readPlace asks which database the store has, and remembers the answer.
func (s *backend) readPlace(ctx context.Context, conn querier) (place string, err error) {
	if err := conn.QueryRowContext(ctx, placeQueries[s.dialect]).Scan(&place); err != nil {
		return "", err
	}
	s.otherPools.ownPlace.Store(place)
	return place, nil
}

func (o *otherPools) get(pool any) comparison {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byPool[pool]
}

func (o *otherPools) set(pool any, c comparison) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if o.byPool == nil || len(o.byPool) >= maxOtherPools {
		o.byPool = map[any]comparison{}
	}
	if !o.byPool[pool].decided {
		o.byPool[pool] = c
	}
}
