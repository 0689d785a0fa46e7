package pgxstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	errLeftOpen  = errors.New("pgxstore: the handler began a transaction on From or Joining and did not end it: call Commit or Rollback, and return the error of Commit")
	errUndidMore = errors.New("pgxstore: a Rollback on From or Joining also undid statements that were sent beside that transaction: between Begin and its end, use only that transaction")
)

// An access leads the statements of a Querier to the transaction, for one call of a handler.
// In a batch, the transaction lasts longer.
type access struct {
	joinedTx // for statements outside of Begin and Commit
	tx       *handlerTx
	ctx      context.Context // the handler's

	mu      sync.Mutex // held during a statement; guards what follows, and joinedTx.mixed
	closed  bool
	open    []*joinedTx // the transactions of BeginTx that have not ended
	mistake error       // forbids COMMIT
}

// Join is for handlertx.Offer.
func (t *transaction) Join(ctx context.Context) io.Closer {
	a := &access{tx: &t.tx, ctx: ctx}
	a.joinedTx = joinedTx{access: a, target: a.tx}
	return a
}

// Close waits for a running statement, and refuses all later ones. It returns a mistake of the
// handler that forbids COMMIT, or nil.
func (a *access) Close() error {
	if !a.mu.TryLock() {
		a.awaitStatement()
	}
	defer a.mu.Unlock()
	a.closed = true
	if a.tx.mu.TryLock() { // otherwise a goroutine still uses it, which handlerTx.end reports
		defer a.tx.mu.Unlock()
		if a.tx.conn.PgConn().IsBusy() {
			return a.tx.openRows()
		}
	}
	if len(a.open) > 0 {
		return errLeftOpen
	}
	return a.mistake
}

// awaitStatement locks mu. It interrupts the running statement when the handler's time is over.
func (a *access) awaitStatement() {
	hungUp := make(chan struct{})
	stop := context.AfterFunc(a.ctx, func() {
		hangUp(a.tx.conn)
		close(hungUp)
	})
	a.mu.Lock()
	if !stop() {
		<-hungUp // or it could hit the connection's next user
	}
}

// BeginTx sets a savepoint, if that can give the caller all that it asks for.
func (a *access) BeginTx(ctx context.Context, o pgx.TxOptions) (pgx.Tx, error) {
	if o.AccessMode == pgx.ReadOnly || o.BeginQuery != "" || o.CommitQuery != "" {
		return nil, errors.New("pgxstore: in a handler, BeginTx sets a savepoint, which has no ReadOnly, BeginQuery or CommitQuery: leave these out, or pass yekbar.Outside(ctx) if the transaction only reads")
	}
	switch o.IsoLevel {
	case "", pgx.ReadUncommitted, pgx.ReadCommitted: // every transaction has that much
		return a.Begin(ctx)
	}
	level := a.tx.t.store.chosenLevel(&a.tx.t.writeBack)
	if level == "" {
		if err := a.QueryRow(ctx, "SHOW transaction_isolation").Scan(&level); err != nil {
			return nil, err
		}
	}
	if level != o.IsoLevel && level != pgx.Serializable {
		return nil, fmt.Errorf("pgxstore: BeginTx asks for the isolation level %s, but the handler's transaction has %s: set Config.Isolation", o.IsoLevel, level)
	}
	return a.Begin(ctx)
}

// A joinedTx is the handler's transaction or a savepoint in it, behind an access.
type joinedTx struct {
	access *access
	target pgx.Tx
	top    *joinedTx // the transaction of BeginTx that it is, or is a part of; nil: none
	mixed  bool      // others have sent statements since it began; set only in a top
}

var _ pgx.Tx = (*joinedTx)(nil)

// use admits a statement. If it returns nil, the caller must call endUse afterwards.
func (j *joinedTx) use() error {
	a := j.access
	a.mu.Lock()
	switch {
	case a.closed:
		a.mu.Unlock()
		return errDone()
	case j.top != nil && !slices.Contains(a.open, j.top):
		a.mu.Unlock()
		return pgx.ErrTxClosed
	}
	for _, other := range a.open {
		other.mixed = other.mixed || other != j.top
	}
	return nil
}

func (j *joinedTx) endUse() { j.access.mu.Unlock() }

func (j *joinedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	if err := j.use(); err != nil {
		return nil, err
	}
	defer j.endUse()
	sp, err := j.target.Begin(ctx)
	if err != nil {
		return nil, err
	}
	begun := &joinedTx{access: j.access, target: sp, top: j.top}
	if j.top == nil {
		begun.top = begun
		j.access.open = append(j.access.open, begun)
	}
	return begun, nil
}

func (j *joinedTx) Commit(ctx context.Context) error {
	if err := j.use(); err != nil {
		return err
	}
	defer j.endUse()
	return j.noteEnd(j.target.Commit(ctx))
}

// Rollback also works if ctx has ended. On a pool, the changes would be gone then too.
func (j *joinedTx) Rollback(ctx context.Context) error {
	if err := j.use(); err != nil {
		return err
	}
	defer j.endUse()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	err := j.target.Rollback(ctx)
	if err == nil && j.top.mixed {
		j.access.mistake = errUndidMore
	}
	return j.noteEnd(err)
}

// noteEnd notes the result of Commit or Rollback, and returns it. After an error the caller
// counts the changes as undone, but they may still be in the handler's transaction.
func (j *joinedTx) noteEnd(err error) error {
	a := j.access
	a.open = slices.DeleteFunc(a.open, func(open *joinedTx) bool { return open == j })
	if err != nil && !errors.Is(err, pgx.ErrTxClosed) {
		a.mistake = cmp.Or(a.mistake, fmt.Errorf("%w: %w", errLeftOpen, err))
	}
	return err
}

func (j *joinedTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	if err := j.use(); err != nil {
		return pgconn.CommandTag{}, err
	}
	defer j.endUse()
	return j.target.Exec(ctx, sql, args...)
}

func (j *joinedTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if err := j.use(); err != nil {
		return failedRows{err}, err
	}
	defer j.endUse()
	return j.target.Query(ctx, sql, args...) //nolint:sqlclosecheck // the caller closes them
}

func (j *joinedTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	rs, _ := j.Query(ctx, sql, args...)
	return row{rs}
}

func (j *joinedTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	if err := j.use(); err != nil {
		return pgx.FailedBatchResults(b, err)
	}
	defer j.endUse()
	return j.target.SendBatch(ctx, b)
}

func (j *joinedTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, src pgx.CopyFromSource) (int64, error) {
	if err := j.use(); err != nil {
		return 0, err
	}
	defer j.endUse()
	return j.target.CopyFrom(ctx, table, columns, src)
}

func (j *joinedTx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	if err := j.use(); err != nil {
		return nil, err
	}
	defer j.endUse()
	return j.target.Prepare(ctx, name, sql)
}

func (j *joinedTx) LargeObjects() pgx.LargeObjects {
	if err := j.use(); err != nil {
		return failedLargeObjects(err)
	}
	defer j.endUse()
	return j.target.LargeObjects()
}

func (j *joinedTx) Conn() *pgx.Conn { return j.target.Conn() }
