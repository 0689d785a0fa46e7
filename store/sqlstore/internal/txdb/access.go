package txdb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

	"github.com/yekbar-go/yekbar"
)

var errEnded = fmt.Errorf("%w: sqlstore.From can't be used after the handler has returned", yekbar.ErrTxDone)

// An Access is the DB of one call of a handler. In a batch, the transaction lasts longer.
type Access struct {
	DB        *sql.DB
	connector *txConnector
}

// Join returns an Access, which the caller must close. ctx is the handler's.
func (s *SharedTx) Join(ctx context.Context) *Access {
	c := &txConnector{SharedTx: s, ctx: ctx}
	c.open, c.close = context.WithCancel(ctx)
	return &Access{sql.OpenDB(c), c}
}

// Close waits for a running statement, and refuses all later ones. It returns a mistake of the
// handler that forbids COMMIT, or nil.
func (a *Access) Close() error {
	c := a.connector
	c.wire.Lock()
	c.ended = true
	c.wire.Unlock()
	a.DB.Close()
	return c.Err()
}

// FailedRow returns a row whose Scan returns err. Only database/sql can make one.
func FailedRow(err error) *sql.Row {
	db := sql.OpenDB(failedConnector{err})
	defer db.Close()
	return db.QueryRowContext(context.Background(), "")
}

type failedConnector struct{ err error }

func (c failedConnector) Connect(context.Context) (driver.Conn, error) { return nil, c.err }
func (c failedConnector) Open(string) (driver.Conn, error)             { return nil, c.err }
func (c failedConnector) Driver() driver.Driver                        { return c }
