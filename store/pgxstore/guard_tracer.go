package pgxstore

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/multitracer"

	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A hook of the pool sees who takes a connection, but no statement. A tracer sees each statement,
// but can return no error. So the hook notes a handler that takes a connection, and the tracer
// refuses that handler's writes with a context that has ended. pgx sends nothing with such a context.
//
// The store takes its own connections with yekbar.Outside. A statement of the handler's transaction
// therefore costs two looks into the connection's data.

// These are keys of (*pgconn.PgConn).CustomData.
const (
	takerKey    = "yekbar.taker"    // the context of the handler that has taken the connection
	preparedKey = "yekbar.prepared" // the texts of prepared statements, by their names
	txKey       = "yekbar.tx"       // the handlerTx of the store's transaction on the connection
	catalogKey  = "yekbar.catalog"  // for the statements of handlers that have taken the connection
)

// noteTaker remembers ctx if it belongs to a handler.
func noteTaker(ctx context.Context, conn *pgx.Conn) {
	forgetTaker(conn)
	if handlertx.InHandler(ctx) {
		conn.PgConn().CustomData()[takerKey] = ctx
	}
}

func forgetTaker(conn *pgx.Conn) { delete(conn.PgConn().CustomData(), takerKey) }

// A guardTracer refuses a handler's writes. It passes all events on to the user's tracer.
type guardTracer struct{ *multitracer.Tracer }

func newGuardTracer(users pgx.QueryTracer) guardTracer {
	if users == nil {
		return guardTracer{multitracer.New()}
	}
	return guardTracer{multitracer.New(users)}
}

func (g guardTracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	ctx = g.Tracer.TraceQueryStart(ctx, conn, data)
	return checkStatement(ctx, conn, data.SQL)
}

func (g guardTracer) TraceBatchStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	ctx = g.Tracer.TraceBatchStart(ctx, conn, data)
	for _, queued := range data.Batch.QueuedQueries {
		if checked := checkStatement(ctx, conn, queued.SQL); checked.Err() != nil {
			return checked
		}
	}
	return ctx
}

func (g guardTracer) TraceCopyFromStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceCopyFromStartData) context.Context {
	ctx = g.Tracer.TraceCopyFromStart(ctx, conn, data)
	return checkStatement(ctx, conn, "INSERT INTO "+data.TableName.Sanitize())
}

// TracePrepareStart remembers the text of a statement that has a name, because pgx accepts
// that name in place of the text.
func (g guardTracer) TracePrepareStart(ctx context.Context, conn *pgx.Conn, data pgx.TracePrepareStartData) context.Context {
	namedByPgx := data.Name == "" || data.Name == data.SQL || strings.HasPrefix(data.Name, "stmtcache_")
	if !namedByPgx {
		preparedTexts(conn)[data.Name] = data.SQL
	}
	return g.Tracer.TracePrepareStart(ctx, conn, data)
}

func preparedTexts(conn *pgx.Conn) map[string]string {
	data := conn.PgConn().CustomData()
	texts, exists := data[preparedKey].(map[string]string)
	if !exists {
		texts = map[string]string{}
		data[preparedKey] = texts
	}
	return texts
}

// checkStatement returns the context with which pgx sends a statement, or fails to.
func checkStatement(ctx context.Context, conn *pgx.Conn, statement string) context.Context {
	data := conn.PgConn().CustomData()
	var refusal error
	if taker, taken := data[takerKey].(context.Context); taken {
		refusal = handlertx.CheckOutside(ctx, taker, textOfPrepared(conn, statement), guardedConn{conn})
	} else if tx, exists := data[txKey].(*handlerTx); exists {
		refusal = tx.admitThroughConn(statement)
	}
	if refusal == nil {
		return ctx
	}

	ended, cancel := context.WithCancel(ctx)
	cancel()
	return refusedContext{ended, refusal}
}

// textOfPrepared returns the text of a prepared statement that has this name. If there is none,
// statement is a text already.
func textOfPrepared(conn *pgx.Conn, statement string) string {
	if text, isName := preparedTexts(conn)[statement]; isName {
		return text
	}
	return statement
}

// A guardedConn is a connection that a handler uses beside its transaction.
type guardedConn struct{ conn *pgx.Conn }

// Writes implements handlertx.Pool.
func (guardedConn) Writes(statement string) bool {
	return sqlscan.AccessOf(schema.PostgreSQL, statement) == sqlscan.Writes
}

// Uses implements handlertx.Pool. Each connection has its own catalog, because copies of one guarded
// configuration may lead to different databases.
func (c guardedConn) Uses(ctx context.Context, statement string) (uses []writeback.Use, known bool, err error) {
	data := c.conn.PgConn().CustomData()
	catalog, exists := data[catalogKey].(*sqlscan.Catalog)
	if !exists {
		catalog = new(sqlscan.Catalog)
		data[catalogKey] = catalog
	}

	uses, err = catalog.Uses(ctx, schema.PostgreSQL, statement, catalogOf(c))
	return uses, true, err
}

// A refusedContext has ended. Its error is the refusal, because pgx returns that, and not the cause.
type refusedContext struct {
	context.Context
	refusal error
}

func (c refusedContext) Err() error { return c.refusal }
