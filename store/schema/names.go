package schema

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Names says where the tables are. The zero value is ready for use.
type Names struct {
	Schema string // the schema on PostgreSQL; default "yekbar"
	Prefix string // begins the tables' names on other databases; default "yekbar_"
}

func (n Names) schema() string {
	if n.Schema == "" {
		return "yekbar"
	}
	return n.Schema
}

func (n Names) prefix() string {
	if n.Prefix == "" {
		return "yekbar_"
	}
	return n.Prefix
}

// The longest names, in bytes. PostgreSQL silently cuts names after 63 bytes
// (NAMEDATALEN). MariaDB and MySQL refuse a table name of more than 64
// characters. MySQL also names a CHECK after its table, with "_chk_1" added. So
// there a prefix of more than 40 fails in the first migration, not in Validate.
const (
	maxSchema = 63
	maxPrefix = 64 - len(ProcessedMessages)
)

// Validate reports all problems of the name that d uses: Schema on PostgreSQL,
// Prefix elsewhere.
func (n Names) Validate(d Dialect) error {
	switch d {
	case PostgreSQL:
		return validateSchema(n.schema())
	case MariaDB, SQLite:
		return validatePrefix(n.prefix())
	}
	return fmt.Errorf("yekbar: unknown dialect %q: use one of %q", d, Dialects())
}

func validateSchema(s string) error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar: schema name %q "+format, append([]any{s}, args...)...))
	}
	if len(s) > maxSchema {
		bad("has %d bytes: PostgreSQL would cut it after %d", len(s), maxSchema)
	}
	if !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) || strings.Contains(s, `\`) {
		bad("has a backslash or a control character, or is not UTF-8")
	}
	if strings.Contains(s, bodyQuote) {
		bad("contains %s, which quotes parts of the migrations", bodyQuote)
	}
	if strings.HasPrefix(strings.ToLower(s), "pg_") {
		bad("begins with pg_, which PostgreSQL reserves")
	}
	return errors.Join(errs...)
}

func validatePrefix(s string) error {
	var errs []error
	if len(s) > maxPrefix {
		errs = append(errs, fmt.Errorf("yekbar: table prefix %q has %d bytes: it may have %d, so that the tables' names fit", s, len(s), maxPrefix))
	}
	for i, r := range s {
		if r == '_' || ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || (i > 0 && '0' <= r && r <= '9') {
			continue
		}
		errs = append(errs, fmt.Errorf("yekbar: table prefix %q: use ASCII letters, _, and digits, but no digit at the beginning", s))
		break
	}
	return errors.Join(errs...)
}

// Table returns the full name of a table, quoted: with the schema on PostgreSQL,
// and with the prefix elsewhere. On SQLite the name also has the schema "main".
// Otherwise a temporary table of the same name would hide the table.
func (n Names) Table(d Dialect, table string) string {
	switch d {
	case PostgreSQL:
		return Quote(d, n.schema()) + "." + Quote(d, table)
	case SQLite:
		return Quote(d, "main") + "." + Quote(d, n.prefix()+table)
	}
	return Quote(d, n.prefix()+table)
}

// Bare returns a table's name without schema and quotes, as in the database's
// catalog.
func (n Names) Bare(d Dialect, table string) string {
	if d == PostgreSQL {
		return table
	}
	return n.prefix() + table
}

// SchemaName returns the schema on PostgreSQL without quotes, as in the
// database's catalog.
func (n Names) SchemaName() string { return n.schema() }

// Quote quotes an identifier: "a" on PostgreSQL and SQLite, and `a` on MariaDB
// and MySQL, which works with and without ANSI_QUOTES.
func Quote(d Dialect, identifier string) string {
	q := `"`
	if d == MariaDB {
		q = "`"
	}
	return q + strings.ReplaceAll(identifier, q, q+q) + q
}

// literal quotes a string as a value. s must not have a backslash.
func literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
