// Package othertables finds a consumer in other tables of Yekbar in the same database: those with
// another schema on PostgreSQL, and those with another prefix elsewhere.
package othertables

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Consumer has claims in other tables.
type Consumer struct {
	Setting      string // the store's setting that selects these tables, such as `Schema "billing"`
	Subscription string
	Settings     string // the column that package settings parses
}

// listings select a row for each of Yekbar's tables of consumers that the user may read. It has the
// schema on PostgreSQL, and the table's name elsewhere. No other table has such a column.
// LIMIT only takes the place of a session's sql_select_limit.
var listings = map[schema.Dialect]string{
	schema.PostgreSQL: `
		SELECT n.nspname
		FROM pg_catalog.pg_class c
		JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
		JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid
		WHERE c.relname = 'consumers' AND a.attname = 'prunable_watermark'
		  AND pg_catalog.has_schema_privilege(n.oid, 'USAGE')
		  AND pg_catalog.has_table_privilege(c.oid, 'SELECT')`,
	schema.MariaDB: `
		SELECT TABLE_NAME
		FROM information_schema.COLUMNS
		WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME LIKE '%consumers' AND COLUMN_NAME = 'prunable_watermark'
		LIMIT 1000000`,
	schema.SQLite: `
		SELECT name
		FROM main.sqlite_master
		WHERE type = 'table' AND name LIKE '%consumers' AND sql LIKE '%prunable_watermark%'`,
}

// Find returns the consumers with one of the names that have claims in other tables than own. It
// passes over tables that it can't read, so its only error is yekbar.ErrUnavailable.
func Find(ctx context.Context, db *sql.DB, d schema.Dialect, own schema.Names, names []string) (found []Consumer, _ error) {
	all, err := list(ctx, db, d)
	if err != nil {
		return nil, outage(err)
	}

	for _, tables := range all {
		if tables.Table(d, schema.Consumers) == own.Table(d, schema.Consumers) {
			continue
		}

		for _, name := range names {
			consumer, err := read(ctx, db, d, tables, name)
			if err == nil {
				found = append(found, consumer)
			} else if err := outage(err); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// list returns all sets of Yekbar's tables in the database.
func list(ctx context.Context, db *sql.DB, d schema.Dialect) (all []schema.Names, _ error) {
	rows, err := db.QueryContext(ctx, listings[d])
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			return nil, err
		}
		all = append(all, schema.Names{Schema: name, Prefix: strings.TrimSuffix(name, schema.Consumers)})
	}
	return all, rows.Err()
}

// read returns sql.ErrNoRows if the tables have no claim of the consumer.
func read(ctx context.Context, db *sql.DB, d schema.Dialect, tables schema.Names, name string) (c Consumer, err error) {
	statement := sqltext.Statement(d, tables, `
		SELECT COALESCE(subscription, ''), COALESCE(settings, '')
		FROM {consumers}
		WHERE consumer_name = ?
		  AND EXISTS (SELECT 1 FROM {processed_messages} WHERE consumer_name = ?)`)
	if err := db.QueryRowContext(ctx, statement, name, name).Scan(&c.Subscription, &c.Settings); err != nil {
		return c, err
	}

	c.Setting = fmt.Sprintf("Prefix %q", tables.Prefix)
	if d == schema.PostgreSQL {
		c.Setting = fmt.Sprintf("Schema %q", tables.Schema)
	}

	// A subscription that can't be decoded equals no other.
	c.Subscription, _ = sqlvalue.DecodeText(c.Subscription)
	return c, nil
}

// outage returns an error if the database has given no answer, so that the question must be asked
// again. A refusal is an answer: the tables may be too old, or belong to another user.
func outage(err error) error {
	class, fromServer := sqlerror.FromServer(err)
	mayPass := errors.Is(class, yekbar.ErrUnavailable) || errors.Is(class, yekbar.ErrTransient)
	if errors.Is(err, sql.ErrNoRows) || (fromServer && !mayPass) {
		return nil
	}
	return fmt.Errorf("%w: looking for the consumer in other tables: %w", yekbar.ErrUnavailable, err)
}
