package query

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Dialect writes the parts of statements that differ by database, and names a store's tables.
type Dialect struct {
	Kind  schema.Dialect
	Names schema.Names
}

// Table returns the name in SQL of a table of the package schema.
func (d Dialect) Table(name string) string { return d.Names.Table(d.Kind, name) }

// Rebind gives the placeholders of a statement the database's own form.
func (d Dialect) Rebind(text string) string { return sqltext.Number(d.Kind, text) }

// OnConflict begins the clause that updates a row which the INSERT found. The
// columns are those of the unique key. New values are those of NewValue.
func (d Dialect) OnConflict(key string) string {
	if d.Kind == schema.MariaDB {
		return "ON DUPLICATE KEY UPDATE "
	}
	return "ON CONFLICT (" + key + ") DO UPDATE SET "
}

// NewValue is the value that the INSERT had for a column, for OnConflict.
func (d Dialect) NewValue(column string) string {
	if d.Kind == schema.MariaDB {
		return "VALUES(" + column + ")"
	}
	return "excluded." + column
}

// ForUpdate locks the rows that a SELECT reads. SQLite needs no lock of rows:
// since BEGIN IMMEDIATE nobody else can write.
func (d Dialect) ForUpdate() string {
	if d.Kind == schema.SQLite {
		return ""
	}
	return " FOR UPDATE"
}

// SkipLocked is ForUpdate without the rows that another transaction has locked.
// MariaDB has it since 10.6, MySQL since 8.0.
func (d Dialect) SkipLocked() string {
	if d.Kind == schema.SQLite {
		return ""
	}
	return " FOR UPDATE SKIP LOCKED"
}

// ByID follows the table of a statement that locks the rows of some messages, by
// their IDs. If these are most of its rows, MariaDB would otherwise scan
// it, and wait for the locks of the others.
func (d Dialect) ByID() string { return d.ForceIndex("PRIMARY") }

// ByPlace is ByID for the positions of messages.
func (d Dialect) ByPlace() string { return d.ForceIndex("`position`") }

// ForceIndex follows a table, and makes MariaDB use an index. It is empty for the other databases.
func (d Dialect) ForceIndex(name string) string {
	if d.Kind == schema.MariaDB {
		return "FORCE INDEX (" + name + ")"
	}
	return ""
}

// IsOrdered selects the held messages that wait for their turn in their ordering
// key. It is written so that each database can use the index of these messages.
func (d Dialect) IsOrdered() string {
	if d.Kind == schema.MariaDB {
		return "ordered = 1"
	}
	return "ordered"
}

// Bytes selects a column that is scanned as bytes. modernc.org/sqlite returns nil
// for an empty BLOB, as it does for NULL. For an empty text it doesn't.
func (d Dialect) Bytes(column string) string {
	if d.Kind == schema.SQLite {
		return "CASE WHEN length(" + column + ") = 0 THEN '' ELSE " + column + " END"
	}
	return column
}

// Size selects the length of a column of bytes.
func (d Dialect) Size(column string) string {
	if d.Kind == schema.SQLite {
		return "length(" + column + ")"
	}
	return "OCTET_LENGTH(" + column + ")"
}

// FirstBytes selects the first n bytes of a column of bytes.
func (d Dialect) FirstBytes(column string, n int) string {
	if d.Kind == schema.PostgreSQL {
		return fmt.Sprintf("pg_catalog.substr(%s, 1, %d)", column, n)
	}
	return fmt.Sprintf("substr(%s, 1, %d)", column, n)
}

// FirstLine selects a column of bytes up to its first line feed.
func (d Dialect) FirstLine(column string) string {
	switch d.Kind {
	case schema.PostgreSQL:
		return fmt.Sprintf("pg_catalog.substr(%s, 1, POSITION(pg_catalog.decode('0a', 'hex') IN %[1]s))", column)
	case schema.MariaDB:
		return fmt.Sprintf("SUBSTRING_INDEX(%s, X'0A', 1)", column)
	}
	return fmt.Sprintf("substr(%s, 1, instr(%[1]s, X'0A'))", column)
}

// Tail selects the last n bytes of a text. It may begin within a character. To count
// characters, the database would walk through the whole text.
func (d Dialect) Tail(column string, n int) string {
	switch d.Kind {
	case schema.PostgreSQL:
		return fmt.Sprintf("pg_catalog.substr(pg_catalog.textsend(%s), pg_catalog.octet_length(%[1]s) - %d)", column, n-1)
	case schema.MariaDB: // CAST takes twice as long
		return fmt.Sprintf("RIGHT(CONVERT(%s USING binary), %d)", column, n)
	}
	return fmt.Sprintf("substr(CAST(%s AS BLOB), -%d)", column, n)
}

// Ending selects as many characters from the end of a column as s has. MariaDB
// counts bytes, because its columns are binary.
func (d Dialect) Ending(column, s string) string {
	switch d.Kind {
	case schema.PostgreSQL:
		return fmt.Sprintf("pg_catalog.right(%s, %d)", column, utf8.RuneCountInString(s))
	case schema.MariaDB:
		return fmt.Sprintf("RIGHT(%s, %d)", column, len(s))
	}
	return fmt.Sprintf("substr(%s, -%d)", column, utf8.RuneCountInString(s))
}

// FromSchema selects the schema $1 as n, and its tables as c, from PostgreSQL's catalog.
const FromSchema = `FROM pg_catalog.pg_class c
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace AND n.nspname = $1`

// HasStandby is true in SQL if PostgreSQL waits for a standby at COMMIT.
const HasStandby = "pg_catalog.current_setting('synchronous_standby_names') <> ''"

// TableIn returns the first of Yekbar's tables in a text, by its name in the
// package schema.
func (d Dialect) TableIn(text string) string {
	first, name := len(text), ""
	for _, table := range schema.Tables() {
		if at := strings.Index(text, d.Table(table)); at >= 0 && at < first {
			first, name = at, table
		}
	}
	return name
}

// LinkColumns are the columns of sqlvalue.Link.Values.
const LinkColumns = "id_hash, cause_hash, kind, name, message_id, cause_consumer, cause_id"
