package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// On PostgreSQL, the row of the table installation remembers its home: where and when it was written.
// A dump or logical replication copies that column, but puts the row in another place.
//
//	                                        table's OID   TOAST table's OID   row's xmin
//	a dump, logical replication             changes       changes             changes
//	a dump of the data, in the same tables  stays         stays               changes
//	pg_repack, an ALTER TABLE that rewrites stays         changes             changes
//	VACUUM FULL, FREEZE, CLUSTER            stays         stays               stays
//	a standby, a template, pg_upgrade       stays         stays               stays
//
// A snapshot of the disk, pg_basebackup and a recovery to a point in time look like a standby.
//
// The other databases have no such sign. InnoDB's table IDs and times of creation differ between
// replicas, and change in OPTIMIZE TABLE. A copy of an SQLite file looks like a file that has moved.

// A place says where the row of the table installation is, or was.
type place struct {
	table, toast string // OIDs
	xmin         string
	id           string // of the installation
}

// placeSQL is the place of the row i, in the table c. Migration 13 has the same expression.
const placeSQL = "pg_catalog.concat_ws(' ', c.oid, c.reltoastrelid, i.xmin, i.id)"

// parsePlace returns the zero place for a text that is none.
func parsePlace(text string) place {
	parts := strings.SplitN(text, " ", 4)
	if len(parts) < 4 {
		return place{}
	}
	return place{table: parts[0], toast: parts[1], xmin: parts[2], id: parts[3]}
}

// isCopyOf reports whether a row in the place p was loaded from a row with this home.
func (p place) isCopyOf(home place) bool {
	switch {
	case p.id != home.id:
		// The row has no home yet, or a test has reset the tables.
		return false
	case p.table != home.table:
		return true
	}

	wasRewritten := p.toast != home.toast
	return p.xmin != home.xmin && !wasRewritten
}

// IsCopy implements storage.Backend. It reports whether the tables were loaded
// from a dump or by logical replication, and nobody has accepted that. Only PostgreSQL can tell.
func (s *backend) IsCopy(ctx context.Context) (bool, error) {
	present, home, err := s.readPlaces(ctx)
	if err != nil {
		return false, fmt.Errorf("sqlstore: read whether the tables are a copy: %w", err)
	}
	return present.isCopyOf(home), nil
}

// AcceptCopy is for yekbar recover and yekbar resume --all. It makes IsCopy false.
func (s *backend) AcceptCopy(ctx context.Context) error {
	if s.dialect != PostgreSQL {
		return nil
	}

	table := s.sql.Table(schema.Installation)
	err := s.ownTx(ctx, func(t *transaction) (commit bool, err error) {
		// This gives the row the xmin that it also has after the next statement.
		if err := t.Exec("UPDATE " + table + " SET home = NULL"); err != nil {
			return false, err
		}
		return true, t.Exec(query.Clauses(
			"UPDATE "+table+" i",
			"SET home = "+placeSQL,
			"FROM pg_catalog.pg_class c",
			"WHERE c.oid = i.tableoid",
		))
	})
	if err != nil {
		return fmt.Errorf("sqlstore: record in table %s that the tables are no copy, which needs the right to UPDATE it: %w", table, err)
	}
	return nil
}

// renewHome stores the row's place if the tables are no copy, and the home doesn't fit. That is
// so after Migrate has put the row back, after a reset, and after a rewrite of the table.
func (s *backend) renewHome(ctx context.Context) error {
	present, home, err := s.readPlaces(ctx)
	if errors.Is(err, tablerepair.ErrNoInstallation) {
		return nil // refill has reported that
	}
	if err != nil || present == home || present.isCopyOf(home) {
		return err
	}

	// A user who may not migrate may still call Migrate on tables that are up to date.
	err = s.AcceptCopy(ctx)
	if cannotUseHome(err) || sqlerror.ReadOnly(err) {
		return nil
	}
	return err
}

// readPlaces returns two zero places if the database or this user can't tell them.
func (s *backend) readPlaces(ctx context.Context) (present, home place, err error) {
	if s.dialect != PostgreSQL {
		return place{}, place{}, nil
	}

	var presentText string
	var homeText sql.NullString
	err = s.read(ctx, query.Into(&presentText, &homeText), query.Clauses(
		"SELECT "+placeSQL+", i.home",
		"FROM "+s.sql.Table(schema.Installation)+" i",
		"JOIN pg_catalog.pg_class c ON c.oid = i.tableoid",
	))

	switch {
	case cannotUseHome(err):
		return place{}, place{}, nil
	case err == nil && presentText == "":
		// A dump may still be loading. It brings the waiting calls before this row.
		err = tablerepair.ErrNoInstallation
	}
	return parsePlace(presentText), parsePlace(homeText.String), err
}

// cannotUseHome reports whether a statement has failed because the user lacks a right, or because
// the tables are too old to have the column. A backup's tables can be that old.
func cannotUseHome(err error) bool {
	const denied, noColumn = "42501", "42703"
	state := sqlerror.StateOrNumber(err)
	return state == denied || state == noColumn
}
