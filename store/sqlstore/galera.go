package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/dbserver"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/drivercall"
)

// A Galera cluster differs from one server in three ways. A node may not have applied the
// last COMMITs of the others yet. No lock reaches another node: if two nodes write the
// same row, one transaction fails with a deadlock. And a node doesn't always report that
// deadlock: see prepare.

// setUpGalera makes the session's reads and BEGIN wait until its node has all earlier
// COMMITs. Otherwise a worker would miss its own claims, and a relay would read old rows.
func (c *guardConn) setUpGalera(ctx context.Context) error {
	if c.galera.known {
		return nil
	}
	row, err := c.row(ctx, dbserver.GaleraQuery)
	switch {
	case err != nil && !errors.Is(err, sql.ErrNoRows):
		return err
	case errors.Is(err, sql.ErrNoRows) || !dbserver.IsGalera(text(row[1])):
		c.galera.known = true
		return nil
	}
	if err := c.exec(ctx, "SET SESSION wsrep_sync_wait = @@wsrep_sync_wait | 1"); err != nil {
		return err
	}
	row, err = c.row(ctx, "SELECT VERSION()")
	if err == nil {
		c.galera = galeraSession{known: true, node: true, mariadb: dbserver.IsMariaDB(text(row[0]))}
	}
	return err
}

// A galeraSession describes one connection's relation to a Galera cluster.
type galeraSession struct {
	known   bool // setUpGalera has run
	node    bool // the server is a node of a cluster
	mariadb bool // the node is MariaDB, not MySQL as in Percona XtraDB Cluster
	userTx  bool // the pool's user has begun a transaction on a node, which may still be open
}

// watchUserTx is called before a transaction that no store begins. It too may get claims
// and messages for the outbox, through Store.Bind.
func (c *guardConn) watchUserTx(ctx context.Context) error {
	if !c.driver.has(MariaDB) {
		return nil
	}
	err := c.setUpGalera(ctx)
	c.galera.userTx = c.galera.node
	return err
}

// prepare prepares a statement. If a transaction loses a conflict at that moment, a Galera
// node can roll it back and still report success. Each later statement would then be
// committed alone, without the claim. So prepare asks whether the transaction is still open.
func (c *guardConn) prepare(ctx context.Context, query string) (driver.Stmt, error) {
	watch := c.galera.node && c.guard != nil && c.guard.begun
	if !watch && c.galera.userTx { // the user may have ended it, also by a CREATE TABLE
		open, err := c.inTransaction(ctx)
		if err != nil {
			return nil, err
		}
		watch = open
		c.galera.userTx = open
	}
	stmt, err := drivercall.Prepare(ctx, c.raw, query)
	if err != nil || !watch {
		return stmt, err
	}
	open, err := c.inTransaction(ctx)
	if err == nil && !open {
		err = c.exec(ctx, raiseDeadlock)
	}
	if err != nil {
		_ = stmt.Close() // fails only if the connection is lost
		return nil, err
	}
	return stmt, nil
}

// raiseDeadlock always fails, with the driver's own error for a deadlock. So code that
// repeats a transaction after a deadlock repeats this one too.
const raiseDeadlock = "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213, " +
	"MESSAGE_TEXT = 'The transaction lost a conflict with another Galera node, and was rolled back; try it again'"

// inTransaction asks the node whether a transaction is open. MySQL has no variable for that,
// but forgets a savepoint at once outside of a transaction.
func (c *guardConn) inTransaction(ctx context.Context) (bool, error) {
	if c.galera.mariadb {
		row, err := c.row(ctx, "SELECT @@in_transaction")
		return err == nil && text(row[0]) == "1", err
	}
	if err := c.exec(ctx, "SAVEPOINT yekbar_open"); err != nil {
		return false, err
	}
	err := c.exec(ctx, "RELEASE SAVEPOINT yekbar_open")
	if number, _ := sqlerror.Number(err); number == dberr.NoSuchSavepoint {
		return false, nil
	}
	return err == nil, err
}

// writeSlots makes the lock on rows of outbox_locks count on the other nodes of a cluster.
// The rows have no column to change, so they are deleted and inserted again.
func (s *txSession) writeSlots(ctx context.Context, slots string) error {
	f, err := s.store.flavorOver(private(ctx), s.tx)
	if err != nil || !f.galera {
		return err
	}
	table := s.store.sql.Table(schema.OutboxLocks)
	if err := s.exec(ctx, "DELETE FROM "+table+" WHERE slot IN ("+slots+")"); err != nil {
		return err
	}
	return s.exec(ctx, "INSERT INTO "+table+" (slot) VALUES ("+strings.ReplaceAll(slots, ",", "), (")+")")
}
