package cluster_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// If a transaction loses a conflict while its node prepares a query, the node can roll it
// back and report no error. The driver prepares each statement that has arguments.

const readTotal = "SELECT n FROM total WHERE id = ?"

func readAndSell(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
	if err := tx.QueryRowContext(ctx, readTotal, 1).Scan(new(int)); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO sales (id) VALUES (?)", m.ID)
	return err
}

// Here that rollback comes each time. testRaces has real conflicts.
func (g galera) testSilentRollback(t *testing.T) {
	shops, url := g.newShops(t)
	connector := losingConnector{must.Get(mysql.NewConnector(must.Get(servers.MariaDBConfig(g.on(0, url)))))}
	open := func(c driver.Connector) (*sql.DB, *sqlstore.Store) {
		db := sql.OpenDB(c)
		t.Cleanup(func() { db.Close() })
		return db, sqlstore.New(db, sqlstore.MariaDB, sqlstore.Config{})
	}
	m := &yekbar.Message{ID: "order"}
	inOwnTx := func(c driver.Connector, first string) error {
		db, _ := open(c)
		tx := must.Get(db.BeginTx(t.Context(), nil))
		must.Get(tx.Exec(first))
		return errors.Join(readAndSell(t.Context(), tx, m), tx.Rollback())
	}

	_, store := open(sqlstore.Guard(connector))
	for name, handler := range map[string]yekbar.Handler[*sql.Tx]{
		"returns the error": readAndSell,
		"hides the error": func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			_ = readAndSell(ctx, tx, m)
			_, _ = tx.ExecContext(ctx, insertSale(m.ID))
			return nil
		},
	} {
		if _, err := must.Get(yekbar.NewConsumer("inventory", store, handler, yekbar.Config{})).Process(t.Context(), m); !errors.Is(err, yekbar.ErrTransient) {
			t.Errorf("a handler that %s: got %v, want a transient error", name, err)
		}
	}
	if err := inOwnTx(sqlstore.Guard(connector), "DO 1"); !errors.Is(err, &mysql.MySQLError{Number: 1213}) {
		t.Errorf("a user's own transaction got %v, want a deadlock", err)
	}
	shops[0].wantSales(t, 0)

	// Without the guard the sale stays, although its transaction was rolled back.
	check(t, inOwnTx(connector, "DO 1"))
	shops[0].wantSales(t, 1)

	// Migration tools go on in a transaction that CREATE TABLE has ended. That is no conflict.
	check(t, inOwnTx(sqlstore.Guard(connector), "CREATE TABLE other (n INT PRIMARY KEY)"))
}

// The connections of a losingConnector roll back when they prepare readTotal.
type losingConnector struct{ driver.Connector }

type mysqlConn interface {
	driver.Conn
	driver.ExecerContext
	driver.QueryerContext
}

type losingConn struct{ mysqlConn }

func (c losingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return losingConn{conn.(mysqlConn)}, nil
}

func (c losingConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if query == readTotal {
		if _, err := c.ExecContext(ctx, "ROLLBACK", nil); err != nil {
			return nil, err
		}
	}
	return c.Prepare(query)
}
