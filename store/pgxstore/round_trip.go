package pgxstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A roundTrip sends several statements to the server together. First add them,
// then call send, read the answers in the same order, and call close.
//
// It does the same as a pgx.Batch, in half the processor time.
type roundTrip struct {
	t       *transaction
	conn    *pgx.Conn
	batch   pgconn.Batch
	args    pgx.ExtendedQueryBuilder
	results results       // nil: nothing was sent
	traced  []func(error) // tell the pool's tracer that the statements have ended
	err     error         // the first error; after it, the other methods do nothing

	// A pipelined round trip collects its statements here instead of in batch. It is sent with
	// sendWith instead of send.
	pipelined  bool
	statements []encoded
}

// results are the answers to the statements of a round trip.
type results interface {
	NextResult() bool
	ResultReader() *pgconn.ResultReader
	Close() error
}

func (t *transaction) newRoundTrip() *roundTrip { return &roundTrip{t: t, conn: t.conn.Conn()} }

// add adds a statement of the store.
func (r *roundTrip) add(ctx context.Context, sql string, args ...any) {
	sd := r.prepare(ctx, sql, func() []any { return args })
	if r.err != nil {
		return
	}

	// The builder would grow its lists argument by argument, and a planned effect has more than 20.
	r.args.ParamValues = slices.Grow(r.args.ParamValues[:0], len(args))
	r.args.ParamFormats = slices.Grow(r.args.ParamFormats[:0], len(args))

	r.err = r.args.Build(r.conn.TypeMap(), sd, args)
	if r.err != nil {
		return
	}

	// Without a description, pgx would ask for text. It can read a time only in the DateStyle ISO.
	formats := binaryResults
	if sd != nil {
		formats = slices.Clone(r.args.ResultFormats)
	}
	r.put(sql, sd, r.args.ParamValues, r.args.ParamFormats, formats)
}

// addEncoded adds a statement of the store whose arguments are encoded already.
// Its results come in the binary format. args is called only for the pool's
// tracer.
func (r *roundTrip) addEncoded(ctx context.Context, sql string, values [][]byte, formats []int16, args func() []any) {
	if sd := r.prepare(ctx, sql, args); r.err == nil {
		r.put(sql, sd, values, formats, binaryResults)
	}
}

// addUnprepared adds a statement without arguments, which works whatever has become of the
// connection's prepared statements.
func (r *roundTrip) addUnprepared(ctx context.Context, sql string) {
	if r.err == nil {
		r.trace(ctx, sql, func() []any { return nil })
		r.put(sql, nil, nil, nil, nil)
	}
}

// binaryResults asks for all columns in the binary format.
var binaryResults = []int16{pgx.BinaryFormatCode}

// prepare prepares a statement of the store on this connection, if the pool's
// query mode keeps prepared statements. Otherwise sd is nil.
func (r *roundTrip) prepare(ctx context.Context, sql string, args func() []any) (sd *pgconn.StatementDescription) {
	if r.err != nil {
		return nil
	}
	r.trace(ctx, sql, args)
	if r.t.store.mode == pgx.QueryExecModeCacheStatement {
		sd, r.err = r.conn.Prepare(ctx, preparedName(sql), sql)
	}
	return sd
}

// addQueued adds a statement that was queued.
func (r *roundTrip) addQueued(ctx context.Context, q queued) {
	if r.err != nil {
		return
	}

	r.trace(ctx, q.sql, func() []any { return q.args })
	sd, err := r.describe(ctx, q.plan)
	if err == nil {
		err = r.args.Build(r.conn.TypeMap(), sd, q.args)
	}
	r.err = err
	if err == nil {
		r.put(q.sql, sd, r.args.ParamValues, r.args.ParamFormats, nil)
	}
}

// describe asks the server for the types of a queued statement, if the pool's
// query mode needs them and they are not known yet.
func (r *roundTrip) describe(ctx context.Context, p *plan) (*pgconn.StatementDescription, error) {
	switch r.t.store.mode {
	case pgx.QueryExecModeCacheStatement:
		if p.name != "" {
			return r.conn.Prepare(ctx, p.name, p.sql)
		}
		return r.describeUnnamed(ctx, p)

	case pgx.QueryExecModeCacheDescribe:
		if sd := p.described.Load(); sd != nil {
			return sd, nil
		}
		return r.describeUnnamed(ctx, p)

	case pgx.QueryExecModeDescribeExec:
		return r.describeUnnamed(ctx, p)

	default:
		return nil, nil
	}
}

// describeUnnamed asks for a statement's types without leaving a named statement on the server.
func (r *roundTrip) describeUnnamed(ctx context.Context, p *plan) (*pgconn.StatementDescription, error) {
	sd, err := r.conn.Prepare(ctx, "", p.sql)
	if err == nil {
		p.described.Store(sd)
	}
	return sd, err
}

// trace tells the pool's tracer, if there is one, that a statement begins. close reports its end.
func (r *roundTrip) trace(ctx context.Context, sql string, args func() []any) {
	if tracer := r.t.store.tracer; tracer != nil {
		conn := r.conn
		ctx := tracer.TraceQueryStart(ctx, conn, pgx.TraceQueryStartData{SQL: sql, Args: args()})
		r.traced = append(r.traced, func(err error) {
			tracer.TraceQueryEnd(ctx, conn, pgx.TraceQueryEndData{Err: err})
		})
	}
}

// put appends an encoded statement. sd is nil if the server has not described the statement.
func (r *roundTrip) put(sql string, sd *pgconn.StatementDescription, values [][]byte, formats, results []int16) {
	switch {
	case r.pipelined:
		r.statements = append(r.statements, encoded{
			sql:     sql,
			sd:      sd,
			values:  slices.Clone(values),
			formats: slices.Clone(formats),
			results: results,
		})

		// The values point into the builder's buffer, which the next statement would overwrite.
		r.args = pgx.ExtendedQueryBuilder{}
	case sd == nil:
		r.batch.ExecParams(sql, values, nil, formats, results)
	case sd.Name == "": // described, but not prepared
		r.batch.ExecParams(sql, values, sd.ParamOIDs, formats, results)
	default:
		r.batch.ExecStatement(sd, values, formats, results)
	}
}

// send sends all statements.
func (r *roundTrip) send(ctx context.Context) {
	if r.err == nil {
		r.results = r.conn.PgConn().ExecBatch(ctx, &r.batch)
	}
}

// sendSimple sends one statement by the simple query protocol, which prepares
// nothing.
func (r *roundTrip) sendSimple(ctx context.Context, sql string) {
	r.trace(ctx, sql, func() []any { return nil })
	r.results = r.conn.PgConn().Exec(ctx, sql)
}

// next returns the rows of the next statement. Close them before the next call.
func (r *roundTrip) next() (pgx.Rows, error) {
	if err := r.advance(); err != nil {
		return nil, err
	}
	return pgx.RowsFromResultReader(r.conn.TypeMap(), r.results.ResultReader()), nil
}

// tag returns the command tag of the next statement, and skips its rows.
func (r *roundTrip) tag() (pgconn.CommandTag, error) {
	if err := r.advance(); err != nil {
		return pgconn.CommandTag{}, err
	}
	return r.results.ResultReader().Close()
}

// advance moves on to the answer to the next statement.
func (r *roundTrip) advance() error {
	if r.err != nil {
		return r.err
	}
	if r.results.NextResult() {
		return nil
	}

	// An answer is missing. Usually close knows why.
	if r.close() == nil {
		r.err = errors.New("the server answered fewer statements than it received")
	}
	return r.err
}

// close skips the remaining answers, and returns the first error.
func (r *roundTrip) close() error {
	if r.results != nil {
		r.err = r.results.Close()
	}

	for _, end := range r.traced {
		end(r.err)
	}
	r.traced = nil
	return r.err
}

// preparedName returns the name of a statement of the store. It is the same on
// every connection.
func preparedName(sql string) string {
	if name, ok := preparedNames.Load(sql); ok {
		return name.(string)
	}
	name := nameOf(sql)
	preparedNames.Store(sql, name)
	return name
}

// preparedNames maps the store's statements to their names. It stays small:
// the store has a fixed number of statements.
var preparedNames sync.Map

func nameOf(sql string) string {
	digest := sha256.Sum256([]byte(sql))
	return "yekbar_" + hex.EncodeToString(digest[:12])
}
