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
	"github.com/yekbar-go/yekbar/internal/sql/sqlsession"
	"github.com/yekbar-go/yekbar/internal/sql/vitess"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/dberr"
)

// A flavor says whether the server is MariaDB or MySQL, and whether it is a node of a cluster.
type flavor struct {
	mariadb, galera bool
	vitess          *vitess.Target // nil unless Vitess stands before the server; then the others are false
}

// flavorOver asks the server over q, unless a connection has told the flavor before. It then
// also asks for the settings of the session.
func (s *backend) flavorOver(ctx context.Context, q querier) (flavor, error) {
	if f := s.flavor.Load(); f != nil {
		return *f, nil
	}

	version, err := dbserver.ReadVersion(ctx, q)
	if err != nil {
		return flavor{}, sqlerror.OfSetting(err)
	}

	f := flavor{vitess: version.Vitess}
	if f.vitess == nil {
		var galera string
		err := q.QueryRowContext(ctx, dbserver.GaleraQuery).Scan(new(string), &galera)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return flavor{}, sqlerror.OfSetting(err)
		}
		f.mariadb = dbserver.IsMariaDB(version.Text)
		f.galera = dbserver.IsGalera(galera)

		if err := s.sessions.Ask(ctx, q); err != nil {
			return flavor{}, err
		}
	}

	s.flavor.Store(&f)
	return f, nil
}

// mariaDBInfo describes a connection to MariaDB or MySQL.
type mariaDBInfo struct {
	flavor    flavor
	id        int64  // CONNECTION_ID()
	host      string // see clientAddress; "" if the server doesn't tell it
	isolation string // the session's level, as "READ COMMITTED"

	settings []string // the row of sqlsession.SettingsQuery; nil on Vitess
}

// setUpMariaDB fills in the mariaDBInfo of a new connection, and sets it up for Galera.
func (c *guardConn) setUpMariaDB(ctx context.Context) error {
	info := &c.info.mariaDB
	row, err := c.row(ctx, "SELECT CONNECTION_ID(), "+dbserver.VersionColumns)
	if err != nil {
		return err
	}
	version := dbserver.ParseVersion(text(row[1]), text(row[2]), text(row[3]), text(row[4]))

	// On Vitess, info.id stays 0, because vtgate knows another client under that number. So the
	// store ends no orphans there (see orphans.go).
	if version.Vitess != nil {
		c.driver.vitess.CompareAndSwap(nil, version.Vitess)
		info.flavor.vitess = cmp.Or(c.driver.vitess.Load(), version.Vitess)
		return nil
	}

	// The pool may still remember a target, if a move to Vitess was taken back.
	c.driver.vitess.Store(nil)

	if info.id, err = strconv.ParseInt(text(row[0]), 10, 64); err != nil {
		return fmt.Errorf("CONNECTION_ID() is %q: %w", text(row[0]), err)
	}
	info.flavor.mariadb = dbserver.IsMariaDB(version.Text)

	// The address is only needed to end orphans. So a refusal must not stop any message.
	info.host, err = c.clientAddress(ctx, info.id)
	if err != nil && !dberr.FromServer(err) {
		return err
	}

	// MariaDB has transaction_isolation since 11.1, and has deprecated tx_isolation.
	variable := "@@transaction_isolation"
	hasOldName := strings.HasPrefix(version.Text, "10.") || strings.HasPrefix(version.Text, "11.0.")
	if info.flavor.mariadb && hasOldName {
		variable = "@@tx_isolation"
	}
	if row, err = c.row(ctx, "SELECT "+variable); err != nil {
		return err
	}
	info.isolation = strings.ReplaceAll(text(row[0]), "-", " ")

	if row, err = c.row(ctx, sqlsession.SettingsQuery); err != nil {
		return err
	}
	info.settings = make([]string, len(row))
	for i, v := range row {
		info.settings[i] = text(v)
	}

	err = c.setUpGalera(ctx)
	info.flavor.galera = c.galera.node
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
