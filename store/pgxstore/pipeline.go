package pgxstore

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5/pgconn"
)

// An encoded is a statement of a pipelined round trip.
type encoded struct {
	sql              string
	sd               *pgconn.StatementDescription // as in roundTrip.put
	values           [][]byte
	formats, results []int16
}

// sendWith sends the statements of two pipelined round trips in one write. The server
// answers those of r before it begins with those of next, and skips next if one of r fails.
// It needs a pipeline of pgx, because a batch can't ask for that answer.
//
// No context limits it. Closing either round trip skips the answers to both; see leave.
func (r *roundTrip) sendWith(next *roundTrip) {
	if r.err != nil {
		return
	}

	conn := r.conn.PgConn()
	p := &pipeline{conn: conn, in: conn.StartPipeline(context.Background())}
	p.add(r.statements)
	p.in.SendFlushRequest()
	p.add(next.statements)
	p.err = p.in.Sync()
	r.results = p
	next.results = p
}

// leave closes r, and leaves the remaining answers to the round trip that was sent with it.
func (r *roundTrip) leave() error {
	r.results = nil
	return r.close()
}

// A pipeline gives the answers of a pgconn.Pipeline as a batch does.
type pipeline struct {
	conn   *pgconn.PgConn
	in     *pgconn.Pipeline
	result *pgconn.ResultReader
	err    error
}

func (p *pipeline) add(statements []encoded) {
	for _, st := range statements {
		switch {
		case st.sd == nil:
			p.in.SendQueryParams(st.sql, st.values, nil, st.formats, st.results)
		case st.sd.Name == "":
			p.in.SendQueryParams(st.sql, st.values, st.sd.ParamOIDs, st.formats, st.results)
		default:
			p.in.SendQueryStatement(st.sd, st.values, st.formats, st.results)
		}
	}
}

func (p *pipeline) NextResult() (ok bool) {
	if p.err == nil {
		var result any
		result, p.err = p.in.GetResults()
		p.result, ok = result.(*pgconn.ResultReader)
	}
	return ok
}

func (p *pipeline) ResultReader() *pgconn.ResultReader { return p.result }

// Close reads nothing from a closed connection: pgx uses it in another goroutine.
func (p *pipeline) Close() error {
	if !p.conn.IsClosed() {
		p.err = cmp.Or(p.err, p.in.Close())
	}
	return p.err
}
