package sqlsession

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
)

// SettingsQuery selects the row for [Pool.Note]. Only MariaDB executes the text in /*M! */.
// Don't send it to Vitess, whose sessions are not those of its servers.
const SettingsQuery = `SELECT @@character_set_client,
  @@character_set_connection,
  COALESCE(@@character_set_results, 'binary'),
  @@autocommit + 0,
  @@completion_type,
  @@sql_mode,
  @@sql_safe_updates OR NOT @@sql_big_selects OR @@sql_select_limit < 18446744073709551615,
  0 /*M! + @@idle_transaction_timeout + @@idle_write_transaction_timeout + @@idle_readonly_transaction_timeout */
LIMIT 1`

// The columns of SettingsQuery.
const (
	clientCharset = iota
	connectionCharset
	resultsCharset
	autocommit
	completionType
	sqlMode
	restricted
	idleTransactions
	columns
)

// Ask reads the settings of a session, and calls Note. c may be a *sql.DB.
func (p *Pool) Ask(ctx context.Context, c Conn) error {
	row := make([]string, columns)
	dest := make([]any, columns)
	for i := range row {
		dest[i] = &row[i]
	}

	if err := c.QueryRowContext(ctx, SettingsQuery).Scan(dest...); err != nil {
		return sqlerror.OfSetting(err)
	}
	return p.Note(row)
}

// Note remembers the unusual settings in a row of SettingsQuery. It returns yekbar.ErrEnvironment
// for those that no change around Yekbar's statements can make up for.
func (p *Pool) Note(row []string) error {
	charsets := row[clientCharset : resultsCharset+1]
	var refusals []string

	// With latin1, for example, a text is stored as other characters than it has. Only the same
	// kind of session reads it back. Adapting would silently change the rows that are stored.
	if i := slices.IndexFunc(charsets, changesUTF8); i >= 0 {
		refusals = append(refusals, "the connection's character set is "+charsets[i]+
			", so other connections read other IDs and headers: set charset=utf8mb4 in the DSN")
	} else if client, connection := row[clientCharset], row[connectionCharset]; converts(client, connection) {
		refusals = append(refusals, "character_set_client is "+client+" but character_set_connection is "+connection+
			", so the server changes each emoji in an ID to a question mark: set charset=utf8mb4 in the DSN, and no collation_connection of utf8mb3")
	}

	// These two also break the application's own use of database/sql.
	if row[autocommit] == "0" {
		refusals = append(refusals, "autocommit is off, so a statement leaves a transaction open: set autocommit=1 in the DSN")
	}
	if row[completionType] != "NO_CHAIN" {
		refusals = append(refusals, "completion_type is "+row[completionType]+
			", so COMMIT doesn't leave the connection free: set completion_type=0 in the DSN")
	}

	if strings.Contains(row[sqlMode], "EMPTY_STRING_IS_NULL") {
		refusals = append(refusals, "an empty text would be stored as NULL: remove EMPTY_STRING_IS_NULL from sql_mode, in the DSN or on the server")
	}
	if len(refusals) > 0 {
		return fmt.Errorf("%w: %s", yekbar.ErrEnvironment, strings.Join(refusals, "; "))
	}

	if slices.ContainsFunc(charsets, isUTF8MB3) {
		p.narrow.Store(true)
	}
	if row[restricted] != "0" {
		p.restricted.Store(true)
	}
	if row[idleTransactions] != "0" {
		p.idleTransactions.Store(true)
	}
	return nil
}

// Usual returns a statement that ends the unusual settings in a row of SettingsQuery, or "" if
// there are none. It is for sessions that no application shares. A character set such as latin1
// stays, and so does its refusal.
func Usual(row []string) string {
	charsets := row[clientCharset : resultsCharset+1]
	var set []string

	if slices.ContainsFunc(charsets, isUTF8MB3) && !slices.ContainsFunc(charsets, changesUTF8) {
		set = append(set, "NAMES utf8mb4")
	}
	if row[autocommit] == "0" {
		set = append(set, "SESSION autocommit = 1")
	}
	if row[completionType] != "NO_CHAIN" {
		set = append(set, "SESSION completion_type = 0")
	}
	if row[restricted] != "0" {
		set = append(set, unrestricted)
	}

	if len(set) == 0 {
		return ""
	}
	return "SET " + strings.Join(set, ", ")
}

// converts reports whether the server converts a statement's arguments before it uses them. It
// then also converts those for a column of bytes, such as the ID of a claim.
func converts(client, connection string) bool {
	return client != connection && client != "binary" && connection != "binary"
}

// isUTF8MB3 also knows the name that older servers report.
func isUTF8MB3(charset string) bool { return charset == "utf8mb3" || charset == "utf8" }

func changesUTF8(charset string) bool {
	return charset != "utf8mb4" && charset != "binary" && !isUTF8MB3(charset)
}
