package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
)

// ownConnections is a connector that remembers which connections of a MariaDB or MySQL
// server are this program's.
type ownConnections struct {
	driver.Connector
	ids sync.Map // the keys are CONNECTION_IDs, as text
}

func (o *ownConnections) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := o.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	id, err := queryRow(ctx, conn, "SELECT CONNECTION_ID()")
	if err != nil {
		_ = conn.Close() // err says more
		return nil, err
	}
	o.ids.Store(id[0], true)
	return conn, nil
}

// findWait finds a connection of this program that waits for a lock. The server ends
// the wait after the time that lockLimited has set. On MySQL, the user needs SELECT on
// performance_schema for this search.
func (o *ownConnections) findWait(db *sql.DB) (w lockWait, err error) {
	ctx, done := lockQueryContext()
	defer done()
	var version string
	if err := db.QueryRowContext(ctx, "SELECT VERSION()").Scan(&version); err != nil {
		return lockWait{}, err
	}
	query := "SELECT requesting_trx_id, requested_lock_id, blocking_trx_id FROM information_schema.INNODB_LOCK_WAITS"
	if !strings.Contains(version, "MariaDB") {
		// Its blocking_thread_id is no help: for an inserted row it names the waiting thread.
		query = "SELECT requesting_engine_transaction_id, requesting_engine_lock_id, blocking_engine_transaction_id FROM performance_schema.data_lock_waits"
	}
	locks, blockers := map[string]string{}, map[string][]string{} // by waiting transaction
	err = dbadmin.EachRow(ctx, db, query, func(row []string) { locks[row[0]], blockers[row[0]] = row[1], append(blockers[row[0]], row[2]) })
	if err != nil || len(locks) == 0 {
		return lockWait{}, err
	}
	all, err := dbadmin.Transactions(ctx, db)
	i := slices.IndexFunc(all, func(t dbadmin.Transaction) bool {
		_, own := o.ids.Load(strconv.FormatInt(t.Connection, 10))
		return own && locks[t.ID] != ""
	})
	if err != nil || i < 0 {
		return lockWait{}, err
	}
	waiter := all[i].ID
	// Follow the chain of transactions that block each other, and prefer one that doesn't wait itself.
	chain := map[string]bool{}
	for next := blockers[waiter]; len(next) > 0; next = next[1:] {
		if !chain[next[0]] {
			chain[next[0]] = true
			next = append(next, blockers[next[0]]...)
		}
	}
	all = slices.DeleteFunc(all, func(t dbadmin.Transaction) bool { return !chain[t.ID] })
	if len(all) == 0 {
		return lockWait{}, nil
	}
	holder := all[max(0, slices.IndexFunc(all, func(t dbadmin.Transaction) bool { return locks[t.ID] == "" }))]
	var user, host string
	// information_schema.PROCESSLIST has the same fault on MySQL 9 as INNODB_TRX.
	err = dbadmin.EachRow(ctx, db, "SHOW PROCESSLIST", func(row []string) {
		if row[0] == strconv.FormatInt(holder.Connection, 10) {
			user, host = row[1], row[2]
		}
	})
	return lockWait{
		statement: waiter + " " + locks[waiter],
		holder: fmt.Sprintf("connection %d holds (%s). To end that connection: KILL %[1]d", holder.Connection,
			joinKnown("user "+user, "from "+host, openFor(sql.NullFloat64{Float64: holder.Open.Seconds(), Valid: true}))),
	}, err
}
