package sqlscan

import (
	"context"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A WriteBack is a store's part in preventing lost updates. It shows the statements of a handler to
// the consumer, which decides about the isolation level. The zero value admits all statements.
type WriteBack struct {
	watch   *writeback.Watch
	dialect schema.Dialect
	level   writeback.Level
	catalog *catalog // nil at the level Usual, and on other databases than PostgreSQL
}

// WatchWriteBack is called before BEGIN, with the context of Store.Attempt. levelIsSet says that the
// user has chosen an isolation level.
func WatchWriteBack(ctx context.Context, d schema.Dialect, levelIsSet bool) WriteBack {
	watch := writeback.From(ctx)
	if watch == nil {
		return WriteBack{}
	}

	protection, uses := writeback.OneWriter, usesOfSQLite
	switch d {
	case schema.PostgreSQL:
		protection, uses = writeback.Snapshot, usesOfPostgreSQL
	case schema.MariaDB:
		protection, uses = writeback.ReadLocks, usesOfMariaDB
	}
	if levelIsSet {
		protection = writeback.Chosen
	}
	return WriteBack{watch: watch, dialect: d, level: watch.Connect(protection, uses)}
}

func usesOfPostgreSQL(sql string) []writeback.Use { return usesOf(schema.PostgreSQL, sql) }
func usesOfMariaDB(sql string) []writeback.Use    { return usesOf(schema.MariaDB, sql) }
func usesOfSQLite(sql string) []writeback.Use     { return usesOf(schema.SQLite, sql) }

// Raised reports whether the transaction must have the level that prevents lost updates. That is at
// least REPEATABLE READ on PostgreSQL, and SERIALIZABLE on MariaDB and MySQL.
func (w *WriteBack) Raised() bool { return w.level == writeback.Raised }

// RaisedLevel returns the raised level for a connection to PostgreSQL, which is never below the server's.
const RaisedLevel = `SELECT CASE pg_catalog.current_setting('default_transaction_isolation')
  WHEN 'serializable' THEN 'serializable'
  ELSE 'repeatable read'
END`

// MayBeginNext reports whether the next message's transaction may begin with this one's COMMIT. It
// must not if it would then wait for its turn, while its snapshot grows old.
func (w *WriteBack) MayBeginNext() bool { return !w.Raised() || !w.watch.Crowded() }

// Usual reports whether the transaction needs neither the raised level nor ReadCatalog.
func (w *WriteBack) Usual() bool { return w.level == writeback.Usual }

// ReadCatalog is called before the handler. It finds out which functions and triggers take locks.
// query returns the only value of a statement in the transaction, and is rarely called.
//
// A consumer that has never written back needs no catalog. Neither do MariaDB and MySQL: at their
// raised level each read sees the newest rows, so a lock that nobody has noticed still works.
func (w *WriteBack) ReadCatalog(cs *Catalogs, consumer string, query func(sql string) (string, error)) (err error) {
	if !w.Usual() && w.dialect == schema.PostgreSQL {
		w.catalog, err = cs.get(consumer, query)
	}
	return err
}

// Admit is called before each text of the handler is executed. After an error it must not be sent.
// Yekbar's own statements don't come here.
func (w *WriteBack) Admit(sql string) error {
	if w.watch == nil {
		return nil
	}

	for _, use := range usesOf(w.dialect, sql) {
		if w.catalog != nil {
			w.catalog.code.addTo(&use, sql)
		}
		if err := w.watch.Admit(&use); err != nil {
			return err
		}
	}
	return nil
}

// WithWriteLock returns a query with FOR UPDATE added, if the store should send that in its place.
//
// At SERIALIZABLE, MariaDB and MySQL give each SELECT a shared lock. The UPDATE that follows needs an
// exclusive one. If another transaction waits for the row by then, MariaDB sees a deadlock, and rolls
// that other transaction back. It may belong to a handler that only writes, or to another program. So
// a SELECT of tables that the consumer writes back takes its exclusive lock at once.
func (w *WriteBack) WithWriteLock(query string) (locking string, ok bool) {
	if !w.Raised() || w.dialect != schema.MariaDB {
		return "", false
	}

	statements := Statements(w.dialect, query)
	if len(statements) != 1 || !isPlainSelect(statements[0]) {
		return "", false
	}

	reads := usesOf(w.dialect, query)[0].Reads
	if len(reads) == 0 || !w.watch.WillWriteBack(reads) {
		return "", false
	}

	// A comment or a semicolon may follow the statement.
	end := statements[0].end
	return query[:end] + " FOR UPDATE" + query[end:], true
}

func isPlainSelect(s Statement) bool {
	return len(s.Words) > 0 && s.Words[0] == "SELECT" && !s.Executable && !s.Unterminated && !strings.HasPrefix(s.Text, "(")
}

// Unseen is called if the handler may send statements that the store doesn't see. They may take a lock.
func (w *WriteBack) Unseen() {
	if w.watch != nil {
		_ = w.watch.Admit(&writeback.Use{Locks: true, Hidden: true}) // the next statement gets the error, and so does the consumer
	}
}

// Failed is called with the SQLSTATE of a statement that has failed, or with MySQL's error number.
func (w *WriteBack) Failed(code string) {
	conflicts := []string{
		"40001", // serialization_failure
		"40P01", // deadlock_detected
		"1020",  // ER_CHECKREAD
		"1213",  // ER_LOCK_DEADLOCK
	}
	switch {
	case !w.Raised():
	case slices.Contains(conflicts, code):
		w.watch.Failed(writeback.Conflict)
	case code == "23505": // unique_violation
		w.watch.Failed(writeback.HiddenRows)
	}
}

// EndStatements is called after the statements that a StatementHandler has returned for one message.
// After an error, the transaction must not be committed.
func (w *WriteBack) EndStatements() error {
	if w.watch == nil {
		return nil
	}
	return w.watch.EndMessage(nil)
}
