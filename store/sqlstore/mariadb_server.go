package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/dbserver"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/vitess"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// A flavor says which of the two servers it is, and whether it is a node of a cluster.
type flavor struct {
	mariadb, galera bool
	vitess          *vitess.Target // nil unless Vitess stands before the server; then the others are false
}

// flavorOver asks the server over q, unless a connection has told the flavor before.
func (s *Store) flavorOver(ctx context.Context, q querier) (flavor, error) {
	if f := s.flavor.Load(); f != nil {
		return *f, nil
	}
	var version, announced, comment, database, galera string
	if err := q.QueryRowContext(ctx, "SELECT VERSION(), "+vitess.Columns).Scan(&version, &announced, &comment, &database); err != nil {
		return flavor{}, sqlerror.OfSetting(err)
	}
	f := flavor{vitess: vitess.Recognise(announced, comment, database)}
	if f.vitess == nil {
		if err := q.QueryRowContext(ctx, galeraQuery).Scan(new(string), &galera); err != nil && !errors.Is(err, sql.ErrNoRows) {
			return flavor{}, sqlerror.OfSetting(err)
		}
		f.mariadb, f.galera = dbserver.IsMariaDB(version), dbserver.IsGalera(galera)
	}
	s.flavor.Store(&f)
	return f, nil
}

// mariaDBInfo is what the store finds out about a connection to MariaDB or MySQL.
type mariaDBInfo struct {
	flavor    flavor
	id        int64  // CONNECTION_ID()
	host      string // see clientAddress; "" if the server doesn't tell it
	isolation string // the session's level, as "READ COMMITTED"
}

func (c *guardConn) setUpMariaDB(ctx context.Context) error {
	i := &c.info.mariaDB
	row, err := c.row(ctx, "SELECT CONNECTION_ID(), VERSION(), "+vitess.Columns)
	if err != nil {
		return err
	}
	if target := vitess.Recognise(text(row[2]), text(row[3]), text(row[4])); target != nil {
		// It gets no id, and so no orphan is ended: under that number, vtgate knows another client.
		c.driver.vitess.CompareAndSwap(nil, target)
		i.flavor.vitess = cmp.Or(c.driver.vitess.Load(), target)
		return nil
	}
	c.driver.vitess.Store(nil) // a move to Vitess may have been taken back
	if i.id, err = strconv.ParseInt(text(row[0]), 10, 64); err != nil {
		return fmt.Errorf("CONNECTION_ID() is %q: %w", text(row[0]), err)
	}
	version := text(row[1])
	i.flavor.mariadb = dbserver.IsMariaDB(version)
	// Only orphans need the address. So a refusal must not stop any message.
	i.host, err = c.clientAddress(ctx, i.id)
	if err != nil && !dberr.FromServer(err) {
		return err
	}
	// MariaDB has the name without "tx" since 11.1, and has deprecated the other one.
	name := "@@transaction_isolation"
	if i.flavor.mariadb && (strings.HasPrefix(version, "10.") || strings.HasPrefix(version, "11.0.")) {
		name = "@@tx_isolation"
	}
	if row, err = c.row(ctx, "SELECT "+name); err != nil {
		return err
	}
	i.isolation = strings.ReplaceAll(text(row[0]), "-", " ")
	err = c.setUpGalera(ctx)
	i.flavor.galera = c.galera.node
	return err
}

// clientAddress returns the address and port of a connection's client, as the server sees
// them. It returns "" if the server doesn't list the connection.
//
// Only SHOW works everywhere. On MySQL 9, information_schema.PROCESSLIST fails while any
// statement has an emoji or binary bytes. performance_schema may be switched off.
func (c *guardConn) clientAddress(ctx context.Context, id int64) (string, error) {
	const idColumn, hostColumn = 0, 2
	want := strconv.FormatInt(id, 10)
	row, err := c.rowWhere(ctx, "SHOW PROCESSLIST", func(row []driver.Value) bool { return text(row[idColumn]) == want })
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return text(row[hostColumn]), nil
}

// readOnlyQueryMariaDB has a row if the server or the session is read-only. Each server
// knows only some of these names.
const readOnlyQueryMariaDB = "SHOW VARIABLES WHERE Value <> 'OFF' AND " +
	"Variable_name IN ('read_only', 'innodb_read_only', 'transaction_read_only', 'tx_read_only')"
