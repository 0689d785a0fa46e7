package released

import (
	"context"
	"database/sql/driver"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A statement was executed by a release. In JSON, an argument is null, a text, a
// number, a boolean, or bytes as {"hex": …}. On PostgreSQL it is a text or null.
type statement struct {
	SQL  string `json:"sql"`
	Args []any  `json:"args,omitempty"`
}

// A recorder records the statements of a store, one of each form.
type recorder struct {
	mu         sync.Mutex
	statements []statement
	seen       map[string]bool
}

var number = regexp.MustCompile(`\d+|(\?|\$0)(, ?(\?|\$0))+`)

// add records a statement if its form is new. Statements have the same form if they
// differ only in numbers, or in how many parameters a list has.
func (r *recorder) add(text string, args []any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	form := number.ReplaceAllString(number.ReplaceAllString(text, "0"), "0")
	if r.seen[form] {
		return
	}
	if r.seen == nil {
		r.seen = map[string]bool{}
	}
	r.seen[form] = true
	r.statements = append(r.statements, statement{text, args})
}

// TraceQueryStart implements pgx.QueryTracer.
func (r *recorder) TraceQueryStart(ctx context.Context, _ *pgx.Conn, d pgx.TraceQueryStartData) context.Context {
	r.add(d.SQL, values(d.Args))
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (r *recorder) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// TraceBatchStart implements pgx.BatchTracer.
func (r *recorder) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

// TraceBatchQuery implements pgx.BatchTracer.
func (r *recorder) TraceBatchQuery(_ context.Context, _ *pgx.Conn, d pgx.TraceBatchQueryData) {
	r.add(d.SQL, values(d.Args))
}

// TraceBatchEnd implements pgx.BatchTracer.
func (r *recorder) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

// values returns a statement's arguments without the options that pgx takes before them.
func values(args []any) []any {
	for len(args) > 0 {
		switch args[0].(type) {
		case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
			args = args[1:]
			continue
		}
		break
	}
	return args
}

// A recordingConnector opens connections that record their statements.
type recordingConnector struct {
	driver.Connector
	*recorder
}

func (c *recordingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	raw, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &recordingConn{raw, c.recorder}, nil
}

// A recordingConn implements what the connections of both drivers implement.
type recordingConn struct {
	driver.Conn
	*recorder
}

func (c *recordingConn) record(text string, args []driver.NamedValue) {
	all := make([]any, len(args))
	for i, a := range args {
		all[i] = a.Value
		if b, ok := a.Value.([]byte); ok {
			all[i] = map[string]any{"hex": hex.EncodeToString(b)}
		}
	}
	c.add(text, all)
}

func (c *recordingConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	c.record(text, args)
	return c.Conn.(driver.ExecerContext).ExecContext(ctx, text, args)
}

func (c *recordingConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	c.record(text, args)
	return c.Conn.(driver.QueryerContext).QueryContext(ctx, text, args)
}

func (c *recordingConn) PrepareContext(ctx context.Context, text string) (driver.Stmt, error) {
	raw, err := c.Conn.(driver.ConnPrepareContext).PrepareContext(ctx, text)
	if err != nil {
		return nil, err
	}
	return &recordingStmt{raw, c, text}, nil
}

func (c *recordingConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	return c.Conn.(driver.ConnBeginTx).BeginTx(ctx, o)
}

func (c *recordingConn) ResetSession(ctx context.Context) error {
	return c.Conn.(driver.SessionResetter).ResetSession(ctx)
}

func (c *recordingConn) IsValid() bool { return c.Conn.(driver.Validator).IsValid() }

func (c *recordingConn) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := c.Conn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

type recordingStmt struct {
	driver.Stmt
	conn *recordingConn
	text string
}

func (s *recordingStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	s.conn.record(s.text, args)
	return s.Stmt.(driver.StmtExecContext).ExecContext(ctx, args)
}

func (s *recordingStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	s.conn.record(s.text, args)
	return s.Stmt.(driver.StmtQueryContext).QueryContext(ctx, args)
}

// Statements that begin or end a transaction can't be executed alone.
var boundary = regexp.MustCompile(`(?i)^\s*(BEGIN|START|COMMIT|ROLLBACK|SAVEPOINT|RELEASE|LISTEN|UNLISTEN|SET|PRAGMA|CREATE|DROP|--|;|$)`)

// merge adds the statements of another recorder.
func (r *recorder) merge(other *recorder) {
	other.mu.Lock()
	defer other.mu.Unlock()
	for _, s := range other.statements {
		r.add(s.SQL, s.Args)
	}
}

// executable returns the recorded statements that can be executed alone, in a
// transaction on tables without messages. Their arguments are as they are stored.
func (p *place) executable(t testing.TB, recorded []statement) (good []statement) {
	t.Helper()
	for _, s := range recorded {
		if boundary.MatchString(s.SQL) {
			continue
		}
		if p.dialect == schema.PostgreSQL {
			s.Args = p.texts(t, s)
		}
		if err := p.try(t.Context(), s); err != nil {
			t.Logf("left out: %v: %.300s", err, s.SQL)
			continue
		}
		good = append(good, s)
	}
	return good
}

// texts encodes arguments in PostgreSQL's text format.
func (p *place) texts(t testing.TB, s statement) (texts []any) {
	t.Helper()
	err := p.raw(t.Context(), func(conn *pgx.Conn) error {
		d, err := conn.Prepare(t.Context(), "", s.SQL)
		if err != nil {
			return err
		}
		for i, arg := range s.Args {
			b, err := conn.TypeMap().Encode(d.ParamOIDs[i], pgtype.TextFormatCode, arg, []byte{})
			if err != nil {
				return err
			}
			if b == nil {
				texts = append(texts, nil)
			} else {
				texts = append(texts, string(b))
			}
		}
		return nil
	})
	if err != nil {
		t.Logf("its arguments: %v: %.300s", err, s.SQL)
	}
	return texts
}

func (p *place) raw(ctx context.Context, use func(*pgx.Conn) error) error {
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Raw(func(c any) error { return use(c.(*stdlib.Conn).Conn()) })
}

// try executes a statement in a transaction and rolls it back.
func (p *place) try(ctx context.Context, s statement) (err error) {
	if p.dialect == schema.PostgreSQL {
		return p.raw(ctx, func(conn *pgx.Conn) (err error) {
			tx, err := conn.Begin(ctx)
			if err != nil {
				return err
			}
			args := make([][]byte, len(s.Args))
			for i, arg := range s.Args {
				if text, ok := arg.(string); ok {
					args[i] = []byte(text)
				}
			}
			err = conn.PgConn().ExecParams(ctx, s.SQL, args, nil, nil, nil).Read().Err
			if err2 := tx.Rollback(ctx); err == nil {
				err = err2
			}
			return err
		})
	}
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() {
		if err2 := tx.Rollback(); err == nil {
			err = err2
		}
	}()
	args := make([]any, len(s.Args))
	for i, arg := range s.Args {
		if args[i], err = restore(arg); err != nil {
			return err
		}
	}
	rows, err := tx.QueryContext(ctx, s.SQL, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
	}
	return rows.Err()
}

// restore turns an argument that was read from JSON back into its type.
func restore(arg any) (any, error) {
	switch arg := arg.(type) {
	case map[string]any:
		return hex.DecodeString(fmt.Sprint(arg["hex"]))
	case json.Number:
		if strings.ContainsAny(arg.String(), ".e") {
			return arg.Float64()
		}
		return arg.Int64()
	}
	return arg, nil
}
