package pgxstore

import (
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// rows are the rows of a handler's query. They tell the handlerTx whether the
// query failed, and never use the connection at the same time as another
// goroutine.
type rows struct {
	pgx.Rows
	tx   *handlerTx
	what string
}

func (r *rows) Next() bool {
	if r.tx.lock() != nil {
		return false
	}
	defer r.tx.mu.Unlock()
	more := r.Rows.Next()
	if !more {
		r.tx.observe(r.what, r.Rows.Err())
	}
	return more
}

func (r *rows) Close() {
	if r.tx.lock() != nil {
		return
	}
	defer r.tx.mu.Unlock()
	r.Rows.Close()
	r.tx.observe(r.what, r.Rows.Err())
}

func (r *rows) Err() error {
	if r.tx.done.Load() {
		return errDone()
	}
	return r.Rows.Err()
}

func (r *rows) Scan(dest ...any) error {
	if err := r.tx.lock(); err != nil {
		return err
	}
	defer r.tx.mu.Unlock()
	return r.Rows.Scan(dest...)
}

// row is the result of QueryRow: the first of the rows.
type row struct{ rows pgx.Rows }

func (r row) Scan(dest ...any) error {
	defer r.rows.Close()
	for _, d := range dest {
		if _, ok := d.(*pgtype.DriverBytes); ok { // its memory is reused after the rows are closed
			return errors.New("pgxstore: QueryRow can't scan into *pgtype.DriverBytes")
		}
	}
	if !r.rows.Next() {
		if err := r.rows.Err(); err != nil {
			return err
		}
		return pgx.ErrNoRows
	}
	if err := r.rows.Scan(dest...); err != nil {
		return err
	}
	r.rows.Close()
	return r.rows.Err()
}

// failedRows are the rows of a query that was not sent.
type failedRows struct{ err error }

func (r failedRows) Close()                                       {}
func (r failedRows) Err() error                                   { return r.err }
func (r failedRows) CommandTag() pgconn.CommandTag                { return pgconn.CommandTag{} }
func (r failedRows) FieldDescriptions() []pgconn.FieldDescription { return nil }
func (r failedRows) Next() bool                                   { return false }
func (r failedRows) Scan(...any) error                            { return r.err }
func (r failedRows) Values() ([]any, error)                       { return nil, r.err }
func (r failedRows) RawValues() [][]byte                          { return nil }
func (r failedRows) Conn() *pgx.Conn                              { return nil }
func (r failedRows) TypeMap() *pgtype.Map                         { return nil }

// batchResults are the results of a handler's batch. They tell the handlerTx
// whether a query failed.
type batchResults struct {
	pgx.BatchResults
	tx *handlerTx
}

func (b *batchResults) Exec() (pgconn.CommandTag, error) {
	if err := b.tx.lock(); err != nil {
		return pgconn.CommandTag{}, err
	}
	defer b.tx.mu.Unlock()
	tag, err := b.BatchResults.Exec()
	b.observe(err)
	return tag, err
}

func (b *batchResults) Query() (pgx.Rows, error) {
	if err := b.tx.lock(); err != nil {
		return failedRows{err}, err
	}
	defer b.tx.mu.Unlock()
	in, err := b.BatchResults.Query()
	b.observe(err)
	return &rows{Rows: in, tx: b.tx, what: "SendBatch"}, err
}

func (b *batchResults) QueryRow() pgx.Row {
	rs, _ := b.Query()
	return row{rs}
}

// Close also calls the functions that the handler gave to the batch. They can
// read the batch's results, but can't use the transaction: it is locked.
func (b *batchResults) Close() error {
	if err := b.tx.lock(); err != nil {
		return err
	}
	defer b.tx.mu.Unlock()
	err := b.BatchResults.Close()
	b.observe(err)
	return err
}

// observe remembers a failure in the middle of a batch, when the server has not
// reported the transaction's state yet.
func (b *batchResults) observe(err error) {
	if err != nil && errors.As(err, new(*pgconn.PgError)) && b.tx.failure == nil && b.tx.conn.PgConn().IsBusy() {
		b.tx.failure = err
		return
	}
	b.tx.observe("SendBatch", err)
}
