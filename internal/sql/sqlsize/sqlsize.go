// Package sqlsize sends statements whose arguments come from outside, and may be larger
// than the database allows. MariaDB and PostgreSQL answer such a statement by closing the
// connection, which looks like an outage. This package reports yekbar.ErrTooLarge instead.
package sqlsize

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/store/schema"
)

const (
	// MinPacket is the least max_allowed_packet that Yekbar needs. It is enough for a
	// batch of claims with the longest IDs, written in hex.
	MinPacket = 1 << 20
	// small is a size that fits every database, even if escaping doubles it.
	small = MinPacket / 2
	// perArgument is enough for a number, or for the type and the length of a value.
	perArgument = 24

	maxPostgreSQL = 1<<30 - 2     // PQ_LARGE_MESSAGE_LIMIT
	maxSQLite     = 1_000_000_000 // SQLITE_MAX_LENGTH
)

// An Error reports a statement that is too large. For errors.Is it is yekbar.ErrTooLarge.
type Error struct {
	dialect     schema.Dialect
	size, limit int
	answer      error // nil if the statement was not sent. It is not wrapped, so that it can't pass for an outage.
}

func (e *Error) Error() string {
	limit := fmt.Sprintf("SQLite takes %d in a row", e.limit)
	switch e.dialect {
	case schema.MariaDB:
		limit = fmt.Sprintf("the server's max_allowed_packet is %d; a higher setting applies only to new connections", e.limit)
	case schema.PostgreSQL:
		limit = fmt.Sprintf("PostgreSQL takes %d in a statement, or half of that if the driver sends bytes as text", e.limit)
	}
	text := fmt.Sprintf("%v: it has %d bytes, and %s", yekbar.ErrTooLarge, e.size, limit)
	if e.answer != nil {
		text += fmt.Sprintf(" (%v)", e.answer)
	}
	return text
}

// Unwrap returns yekbar.ErrTooLarge.
func (e *Error) Unwrap() error { return yekbar.ErrTooLarge }

// A Conn is a *sql.Tx or a *sql.DB.
type Conn interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// Exec is c.ExecContext. It returns an *Error without sending the statement if that is
// certain to fail. Near the limit it depends on the driver. There Exec sends the
// statement, and returns an *Error if it fails for no other known reason.
func Exec(ctx context.Context, c Conn, d schema.Dialect, text string, args ...any) (result sql.Result, err error) {
	err = sendIfItFits(ctx, c, d, text, args, func(mustPrepare bool) (err error) {
		if mustPrepare {
			result, err = execPrepared(ctx, c, text, args)
		} else {
			result, err = c.ExecContext(ctx, text, args...)
		}
		return err
	})
	return result, err
}

// ScanPostgreSQL is like Exec, for a statement of PostgreSQL that returns at most one value.
// It scans that value into dest. Without a row, the error is sql.ErrNoRows.
func ScanPostgreSQL(ctx context.Context, c Conn, dest any, text string, args ...any) error {
	return sendIfItFits(ctx, c, schema.PostgreSQL, text, args, func(bool) error {
		return c.QueryRowContext(ctx, text, args...).Scan(dest)
	})
}

// sendIfItFits calls send, unless the statement is certainly too large. mustPrepare is true if
// MariaDB may take the arguments only in a prepared statement.
func sendIfItFits(ctx context.Context, c Conn, d schema.Dialect, text string, args []any, send func(mustPrepare bool) error) error {
	size, largest := measure(args)
	size += len(text)
	if size <= small {
		return sqlerror.Amend(send(false))
	}

	// The database gets at least the bytes least in one piece, and at most the bytes most.
	limit, least, most := maxSQLite, size, size
	switch d {
	case schema.PostgreSQL:
		limit, most = maxPostgreSQL, 2*size // lib/pq sends bytes in hex
	case schema.MariaDB:
		least = largest + 8 // a prepared statement may send each argument in a packet of its own
		if err := c.QueryRowContext(ctx, "SELECT @@max_allowed_packet").Scan(&limit); err != nil {
			return sqlerror.OfSetting(err)
		}
	}
	if least > limit {
		return &Error{dialect: d, size: size, limit: limit}
	}

	// interpolateParams would escape the bytes, and send them all at once.
	mustPrepare := d == schema.MariaDB && 2*size > limit
	err := sqlerror.Amend(send(mustPrepare))
	if err == nil || errors.Is(err, sql.ErrNoRows) {
		return err
	}

	class, _ := sqlerror.FromOwnTable(err)
	unexplained := class == nil && ctx.Err() == nil
	if unexplained && most > limit {
		return &Error{dialect: d, size: size, limit: limit, answer: err}
	}
	return err
}

func execPrepared(ctx context.Context, c Conn, text string, args []any) (_ sql.Result, err error) {
	statement, err := c.PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, statement.Close()) }()
	return statement.ExecContext(ctx, args...)
}

// measure returns about how many bytes all arguments have, and exactly how many the
// largest one has.
func measure(args []any) (size, largest int) {
	for _, arg := range args {
		n := 0
		switch v := arg.(type) {
		case string:
			n = len(v)
		case []byte:
			n = len(v)
		}
		size, largest = size+n+perArgument, max(largest, n)
	}
	return size, largest
}

// A Chunk has the rows of one INSERT statement, and their arguments.
type Chunk[Row any] struct {
	Rows []Row
	Args []any
}

// Chunks divides rows among statements of at most maxRows rows. Only a statement with a
// single row can be too large.
func Chunks[Row any](rows []Row, maxRows int, argsOf func(Row) []any) (chunks []Chunk[Row]) {
	size := 0 // of the last chunk
	for _, row := range rows {
		args := argsOf(row)
		n, _ := measure(args)
		if len(chunks) == 0 || len(chunks[len(chunks)-1].Rows) == maxRows || size+n > small {
			chunks, size = append(chunks, Chunk[Row]{}), 0
		}
		last := &chunks[len(chunks)-1]
		last.Rows, last.Args, size = append(last.Rows, row), append(last.Args, args...), size+n
	}
	return chunks
}
