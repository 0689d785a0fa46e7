// Package sqlconn reaches the driver's connection behind a *sql.Conn.
package sqlconn

import (
	"database/sql"
	"database/sql/driver"
)

// Discard closes a connection and keeps it out of the pool. database/sql does
// so when Raw's function returns ErrBadConn. The error of Raw says no more than
// that, or that the connection was closed before.
func Discard(c *sql.Conn) { _ = WithDriver(c, func(any) error { return driver.ErrBadConn }) }

// WithDriver is c.Raw without its panic. When the context of a *sql.Tx
// ends, a goroutine of database/sql may close the connection while Raw begins.
// Raw then finds no connection and panics (Go 1.27). WithDriver returns
// sql.ErrConnDone.
func WithDriver(c *sql.Conn, f func(driverConn any) error) (err error) {
	called := false
	defer func() {
		if called {
			return // a panic of f goes on
		}
		if recover() != nil {
			err = sql.ErrConnDone
		}
	}()
	return c.Raw(func(driverConn any) error {
		called = true
		return f(driverConn)
	})
}

// NamedValues numbers the arguments of a statement, for the methods of a driver that take a context.
func NamedValues(args []driver.Value) []driver.NamedValue {
	nvs := make([]driver.NamedValue, len(args))
	for i, v := range args {
		nvs[i] = driver.NamedValue{Ordinal: i + 1, Value: v}
	}
	return nvs
}

// A Guard is the driver of a *sql.DB that has the guard of package sqlstore.
type Guard interface {
	// OverNetwork says that the database is a server, whose connections can go silent.
	OverNetwork()
}
