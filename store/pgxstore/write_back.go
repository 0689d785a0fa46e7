package pgxstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A handler that writes to a table which it reads needs a higher isolation level, or a lock. The package
// writeback decides that. The store shows it the handler's statements, and does what it asks for.

func (s *backend) watchWriteBack(ctx context.Context) sqlscan.WriteBack {
	return sqlscan.WatchWriteBack(ctx, schema.PostgreSQL, s.config.Isolation != "")
}

// admitWriteBack returns an error if a text must not be executed at the transaction's level. If
// canChange is set, it may return another text to send.
func (tx *handlerTx) admitWriteBack(sql string, canChange bool) (string, error) {
	if tx.t.store.sql.isOwn(sql) {
		return sql, nil
	}

	text := textOfPrepared(tx.conn, sql)
	if !canChange {
		return sql, tx.t.writeBack.Admit(text)
	}
	admitted, err := tx.t.writeBack.AdmitQuery(text)
	if admitted == text {
		return sql, err
	}
	return admitted, err
}

// admitThroughConn is called by the guard before each statement on the connection. It admits those
// that the handler sends through Conn. The methods of tx hold mu, and have admitted theirs.
func (tx *handlerTx) admitThroughConn(sql string) error {
	if !tx.connUsed.Load() || tx.done.Load() || !tx.mu.TryLock() {
		return nil
	}
	defer tx.mu.Unlock()

	_, err := tx.admitWriteBack(sql, false /* canChange */)
	return err
}

// noteFailure tells the consumer of an error of the server, which may be a conflict.
func noteFailure(writeBack *sqlscan.WriteBack, err error) {
	if err == nil {
		return
	}
	if pgErr := serverError(err); pgErr != nil {
		writeBack.Failed(pgErr.Code)
	}
}

// AskCatalog implements sqlscan.Asker.
func (t *transaction) AskCatalog(ctx context.Context, query string) ([][]string, error) {
	rows, err := catalogOf{t.tx.conn}.AskCatalog(ctx, query)
	if errors.Is(err, sqlscan.ErrCannotAsk) {
		return nil, err
	}
	return rows, statementError(ctx, sqlscan.ReadingCatalog, err)
}

// A catalogOf asks the catalog over a connection. Its queries pass no tracer.
type catalogOf struct{ conn *pgx.Conn }

// AskCatalog implements sqlscan.Asker.
func (c catalogOf) AskCatalog(ctx context.Context, query string) ([][]string, error) {
	conn := c.conn.PgConn()
	if conn.IsBusy() || conn.TxStatus() == txFailed {
		return nil, sqlscan.ErrCannotAsk
	}

	result := conn.ExecParams(ctx, query, nil, nil, nil, nil).Read()
	rows := make([][]string, len(result.Rows))
	for i, row := range result.Rows {
		for _, value := range row {
			rows[i] = append(rows[i], string(value))
		}
	}
	return rows, result.Err
}

var levels = map[sql.IsolationLevel]pgx.TxIsoLevel{
	sql.LevelReadCommitted:  pgx.ReadCommitted,
	sql.LevelRepeatableRead: pgx.RepeatableRead,
	sql.LevelSerializable:   pgx.Serializable,
}

// chosenLevel returns the level that the user has set, or "".
func (s *backend) chosenLevel(writeBack *sqlscan.WriteBack) pgx.TxIsoLevel {
	return cmp.Or(levels[writeBack.Chosen()], s.config.Isolation)
}

// serverLevelKey is a key of (*pgconn.PgConn).CustomData.
const serverLevelKey = "yekbar.serverLevel"

// raisedLevel returns the level that a handler needs, or the server's if that is higher. It asks each
// connection once.
func raisedLevel(ctx context.Context, conn *pgx.Conn, needed sql.IsolationLevel) (pgx.TxIsoLevel, error) {
	data := conn.PgConn().CustomData()
	server, known := data[serverLevelKey].(pgx.TxIsoLevel)
	if !known {
		if err := conn.QueryRow(ctx, sqlscan.ServerLevel).Scan(&server); err != nil {
			return "", statementError(ctx, "read the server's isolation level", err)
		}
		data[serverLevelKey] = server
	}

	if server == pgx.Serializable {
		return server, nil
	}
	return levels[needed], nil
}

// sessionTables are the tables that the store uses inside a handler's transaction.
var sessionTables = []string{
	schema.ProcessedMessages, schema.Results, schema.HeldMessages, schema.Attempts, schema.EffectCalls,
	schema.Installation, schema.OutboxMessages, schema.MessageLinks, schema.EntityVersions, schema.AuditLog,
}

// isOwn reports whether sql is one of the session's statements. Their reads and locks are not the handler's.
func (s *statements) isOwn(sql string) bool {
	if !strings.Contains(sql, `"."`) {
		return sql == orderedLock
	}
	return slices.ContainsFunc(s.sessionTables, func(table string) bool { return strings.Contains(sql, table) })
}
