package pgxstore

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A handler that reads a table and writes it back needs a higher isolation level. The consumer
// decides that. The store shows it the handler's statements, and begins at the level that it asks for.

func (s *backend) watchWriteBack(ctx context.Context) sqlscan.WriteBack {
	return sqlscan.WatchWriteBack(ctx, schema.PostgreSQL, s.config.Isolation != "")
}

// admitWriteBack returns an error if a text must not be executed at the transaction's level.
func (tx *handlerTx) admitWriteBack(sql string) error {
	if tx.t.store.sql.isOwn(sql) {
		return nil
	}
	return tx.t.writeBack.Admit(textOfPrepared(tx.conn, sql))
}

// noteFailure tells the consumer of an error of the server, which may be a conflict.
func noteFailure(writeBack *sqlscan.WriteBack, err error) {
	if !writeBack.Raised() {
		return
	}
	if pgErr := serverError(err); pgErr != nil {
		writeBack.Failed(pgErr.Code)
	}
}

// raisedLevelKey is a key of (*pgconn.PgConn).CustomData.
const raisedLevelKey = "yekbar.raisedLevel"

// raisedLevel returns the level that prevents lost updates, and is not below the server's. It asks
// each connection once.
func raisedLevel(ctx context.Context, conn *pgx.Conn) (pgx.TxIsoLevel, error) {
	data := conn.PgConn().CustomData()
	if level, known := data[raisedLevelKey].(pgx.TxIsoLevel); known {
		return level, nil
	}

	var level pgx.TxIsoLevel
	if err := conn.QueryRow(ctx, sqlscan.RaisedLevel).Scan(&level); err != nil {
		return "", statementError(ctx, "read the server's isolation level", err)
	}
	data[raisedLevelKey] = level
	return level, nil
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
