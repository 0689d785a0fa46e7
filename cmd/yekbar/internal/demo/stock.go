package demo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nuid"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/orders"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

const (
	// openingStock is how many units of each article there are at the beginning.
	openingStock = 1_000_000
	// rowsAtOnce is how many articles one statement changes.
	rowsAtOnce = 200
)

// take takes an order's units out of the stock, and adds a row to the journal.
// The articles are sorted, so that two orders lock their rows in the same order
// and can't deadlock.
func (t *tables) take(ctx context.Context, tx *sql.Tx, o *orders.Order) error {
	units := o.Units()
	for len(units) > 0 {
		part := units[:min(rowsAtOnce, len(units))]
		units = units[len(part):]
		args := make([]any, 0, 2*len(part))
		for _, u := range part {
			args = append(args, u.SKU, -u.Quantity)
		}
		if _, err := tx.ExecContext(ctx, t.changeSQL(len(part)), args...); err != nil {
			return fmt.Errorf("take order %s out of the stock: %w", o.Invoice, err)
		}
	}
	return t.addToJournal(ctx, tx, o)
}

// addToJournal records that an order was applied.
func (t *tables) addToJournal(ctx context.Context, tx *sql.Tx, o *orders.Order) error {
	if _, err := tx.ExecContext(ctx, t.bind("INSERT INTO "+t.table(journalTable)+" (invoice, mark) VALUES (?, ?)"), o.Invoice, nuid.Next()); err != nil {
		return fmt.Errorf("add order %s to the journal: %w", o.Invoice, err)
	}
	return nil
}

// changeSQL returns the statement that adds to the units of n articles. It
// would insert a missing article, but the shop stocks all articles before it
// publishes their orders.
func (t *tables) changeSQL(n int) string {
	values := strings.TrimSuffix(strings.Repeat("(?, 0, ?), ", n), ", ")
	if t.dialect == schema.MariaDB {
		return "INSERT INTO " + t.table(inventoryTable) + " (sku, opening, units) VALUES " + values +
			" ON DUPLICATE KEY UPDATE units = units + VALUES(units)"
	}
	return t.bind("INSERT INTO " + t.table(inventoryTable) + " AS stock (sku, opening, units) VALUES " + values +
		" ON CONFLICT (sku) DO UPDATE SET units = stock.units + excluded.units")
}

// changedTable returns which of the demo's tables a statement changes; "": none
// that counts. Only transactions that change such a table have fail points.
func changedTable(query string) string {
	for _, table := range []string{inventoryTable, salesTable, paymentsTable, receiptsTable} {
		if strings.Contains(query, table) {
			return table
		}
	}
	return ""
}

// stock adds new articles to the stock. Existing articles stay as they are.
func (t *tables) stock(ctx context.Context, articles []string) error {
	for len(articles) > 0 {
		part := articles[:min(rowsAtOnce, len(articles))]
		articles = articles[len(part):]
		query := "INSERT INTO " + t.table(inventoryTable) + " (sku, opening, units) VALUES " +
			strings.TrimSuffix(strings.Repeat(fmt.Sprintf("(?, %d, %[1]d), ", openingStock), len(part)), ", ")
		if t.dialect == schema.MariaDB {
			query += " ON DUPLICATE KEY UPDATE sku = sku"
		} else {
			query = t.bind(query + " ON CONFLICT (sku) DO NOTHING")
		}
		args := make([]any, len(part))
		for i, sku := range part {
			args[i] = sku
		}
		if err := t.execRetrying(ctx, query, args); err != nil {
			return t.fail("can't stock articles", err)
		}
	}
	return nil
}

// execRetrying executes a statement, and retries it for t.patience: it may
// conflict with the workers' transactions (SQLITE_BUSY, a deadlock).
func (t *tables) execRetrying(ctx context.Context, query string, args []any) error {
	return retry(ctx, t.patience, func() error {
		_, err := t.db.ExecContext(ctx, query, args...)
		return err
	})
}

// lockStock locks the whole stock for a time: all its rows, in the order in
// which orders lock them. In SQLite it takes the only write lock.
func (t *tables) lockStock(ctx context.Context, long time.Duration) error {
	tx, err := t.db.BeginTx(ctx, nil)
	if err != nil {
		return t.fail("lock the stock", err)
	}
	if t.dialect != schema.SQLite {
		err = lockRows(ctx, tx, "SELECT sku FROM "+t.table(inventoryTable)+" ORDER BY sku FOR UPDATE")
	}
	if err == nil {
		wait.For(ctx, long)
	}
	if err = errors.Join(err, tx.Rollback()); err != nil {
		return t.fail("lock the stock", err)
	}
	return nil
}

func lockRows(ctx context.Context, tx *sql.Tx, query string) error {
	rows, err := tx.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() { // reading a row locks it
	}
	return errors.Join(rows.Err(), rows.Close())
}

// bind replaces each ? by $1, $2 and so on for PostgreSQL. The demo's
// statements have no other question marks.
func (t *tables) bind(query string) string { return sqltext.Number(t.dialect, query) }
