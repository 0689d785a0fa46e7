package sqlscan

import (
	"context"
	"database/sql"
	"errors"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A WriteBack is a store's part in protecting handlers that run at the same time. It shows the
// statements of a handler to the package writeback, which decides about the isolation level and the
// locks. The zero value admits all statements.
type WriteBack struct {
	watch   *writeback.Watch
	dialect schema.Dialect
	level   writeback.Level

	// These fields are set by UseCatalog.
	catalog *Catalog
	ctx     context.Context // the transaction's
	asker   Asker
}

// WatchWriteBack is called before BEGIN, with the context of Store.Attempt. levelIsSet says that the
// user has chosen an isolation level for the store.
func WatchWriteBack(ctx context.Context, d schema.Dialect, levelIsSet bool) WriteBack {
	watch := writeback.From(ctx)
	if watch == nil {
		return WriteBack{}
	}

	protection := writeback.OneWriter
	switch {
	case levelIsSet, watch.Isolation() != sql.LevelDefault:
		protection = writeback.Chosen
	case d == schema.PostgreSQL:
		protection = writeback.Snapshot
	case d == schema.MariaDB:
		protection = writeback.ReadLocks
	}
	return WriteBack{watch: watch, dialect: d, level: watch.Connect(protection)}
}

// Chosen returns the isolation level that the user has set for the consumer, or sql.LevelDefault.
func (w *WriteBack) Chosen() sql.IsolationLevel {
	if w.watch == nil {
		return sql.LevelDefault
	}
	return w.watch.Isolation()
}

// Raised returns the isolation level that the handler needs at least, or sql.LevelDefault.
func (w *WriteBack) Raised() sql.IsolationLevel {
	switch {
	case !w.level.IsRaised():
		return sql.LevelDefault
	case w.level == writeback.Raised && w.dialect == schema.PostgreSQL:
		return sql.LevelRepeatableRead
	}

	// At the REPEATABLE READ of MySQL, an UPDATE overwrites a row that has changed since the snapshot.
	return sql.LevelSerializable
}

// ServerLevel returns the default isolation level of a connection to PostgreSQL, in lower case.
const ServerLevel = "SELECT pg_catalog.current_setting('default_transaction_isolation')"

// MayBeginNext reports whether the next message's transaction may begin with this one's COMMIT. It
// must not if it would then wait for its turn, while its snapshot grows old.
func (w *WriteBack) MayBeginNext() bool { return w.watch == nil || !w.watch.Crowded() }

// Usual reports whether the transaction has nothing but the store's usual level.
func (w *WriteBack) Usual() bool { return w.level == writeback.Usual && w.Chosen() == sql.LevelDefault }

// UseCatalog is called before the handler. Without it, a view or a routine hides its tables. asker
// uses the transaction's connection, for new names and about once a second.
func (w *WriteBack) UseCatalog(ctx context.Context, cs *Catalogs, consumer string, asker Asker) error {
	if w.watch == nil || !w.watch.NeedsTables() {
		return nil
	}

	w.catalog = cs.Of(consumer)
	w.ctx = ctx
	w.asker = asker
	return w.catalog.renew(ctx, w.dialect, asker)
}

// Admit is called before each text of the handler is executed. After an error it must not be sent.
// Yekbar's own statements don't come here.
func (w *WriteBack) Admit(sql string) error {
	_, err := w.admit(sql, false)
	return err
}

// AdmitQuery is Admit for a caller that can send another text. It returns that text, which may have a
// locking clause.
func (w *WriteBack) AdmitQuery(sql string) (string, error) { return w.admit(sql, true) }

func (w *WriteBack) admit(sql string, canChange bool) (string, error) {
	if w.watch == nil {
		return sql, nil
	}

	t, err := w.read(sql)
	if errors.Is(err, ErrCannotAsk) {
		return sql, w.watch.Rerun() // the next transaction asks before its handler
	} else if err != nil {
		return sql, w.watch.Refuse(err)
	}

	lock, err := w.watch.Admit(t.uses, canChange)
	if err != nil || len(lock) == 0 {
		return sql, err
	}
	return t.withLock(w.dialect, sql, lock), nil
}

func (w *WriteBack) read(sql string) (*text, error) {
	if w.catalog == nil {
		return withoutCatalog(w.dialect, sql), nil
	}
	return w.catalog.read(w.ctx, w.dialect, sql, w.asker)
}

// Unseen is called if the handler may send statements that the store doesn't see. They may take a lock.
func (w *WriteBack) Unseen() {
	if w.watch != nil {
		_, _ = w.watch.Admit([]writeback.Use{{Unseen: true}}, false) // without tables there is no error
	}
}

// Failed is called with the SQLSTATE of a statement that has failed, or with MySQL's error number.
func (w *WriteBack) Failed(code string) {
	if cause, known := causes[code]; known && w.watch != nil {
		w.watch.Failed(cause)
	}
}

var causes = map[string]writeback.Cause{
	"40001": writeback.Conflict,   // serialization_failure
	"1020":  writeback.Conflict,   // ER_CHECKREAD
	"40P01": writeback.Deadlock,   // deadlock_detected
	"1213":  writeback.Deadlock,   // ER_LOCK_DEADLOCK
	"23505": writeback.HiddenRows, // unique_violation
	"1062":  writeback.HiddenRows, // ER_DUP_ENTRY
}

// EndStatements is called after the statements that a StatementHandler has returned for one message.
// After an error, the transaction must not be committed.
func (w *WriteBack) EndStatements() error {
	if w.watch == nil {
		return nil
	}
	return w.watch.EndMessage(nil)
}
