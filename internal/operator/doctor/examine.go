package doctor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/sql/dbserver"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Patient is the installation that Examine checks. Only Store is required.
type Patient struct {
	// Store is a store, or a wrapper that yekbar.Find can look into. If it has no SQL
	// database, Examine checks only what its optional interfaces tell.
	Store any
	// ProcessID returns the process ID that PostgreSQL told a driver's connection. It gets
	// the argument of sql.Conn.Raw. Without it, Examine doesn't look for a pooler.
	ProcessID func(driverConn any) (uint32, error)
	// Broker has the answers of AskBroker; nil if no broker was named.
	Broker *Broker
	// Exact has all held messages and the whole outbox read, so that no count stops.
	Exact bool
}

// Examine runs all checks. It never fails: if a question can't be answered, that is
// a finding too.
func Examine(ctx context.Context, p Patient) Findings {
	backend, err := storage.Of(p.Store)
	if err != nil {
		e := &examination{Patient: p, ctx: ctx}
		e.failed("store", err)
		return e.findings
	}

	db, hasSQL := dbadmin.Of(storage.SQLOf(backend))
	e := &examination{Patient: p, DB: db, backend: backend, ctx: ctx}
	switch {
	case !hasSQL:
		e.store()
		e.skipped("server", "", "the store shows no SQL database, so no server, rights or indexes were checked")
	case e.connect() && e.supported():
		e.store()
		e.clock()
		switch db.Dialect {
		case schema.PostgreSQL:
			e.postgresql()
			e.objectsPostgreSQL()
		case schema.MariaDB:
			e.mariadb()
			e.objectsMariaDB()
		case schema.SQLite:
			e.sqlite()
			e.objectsSQLite()
		}
	default:
		e.skipped("database", repairFirst, "nothing else in the database was checked")
	}
	if p.Broker != nil {
		e.broker(p.Broker)
	} else {
		e.skipped("broker", "run yekbar doctor --broker URL", "no broker was asked for its settings, or for messages that a restore has lost")
	}
	return e.findings
}

// store checks Yekbar's tables and what is in them.
func (e *examination) store() {
	if !e.version() || !e.rights() {
		e.skipped("tables", repairFirst, "the tables, the outbox, the consumers and their workers were not checked")
		return
	}
	e.tables()
	e.indexes()
	e.functions()
	if !e.complete() {
		e.skipped("consumers", repairFirst, "the outbox, the consumers and their workers were not checked")
		return
	}
	e.outbox()
	e.standstills()
	e.lostMessages()
	e.consumers()
	e.workers()
}

const repairFirst = "repair the other findings, and check again"

// An examination collects the findings of Examine.
type examination struct {
	Patient
	dbadmin.DB // zero for a store without SQL

	backend   storage.Backend
	ctx       context.Context
	findings  Findings
	damaged   bool          // tables has found that the tables differ from their version
	effects   []string      // the names of all effects
	running   []string      // the consumers and effects with a recent sign of life
	pausedFor time.Duration // of Broker.Consumer
}

// add adds a finding. Pass an error as an error or a storedError, so that the summary leaves out its text.
func (e *examination) add(check string, level Level, mend, format string, args ...any) {
	e.findings = append(e.findings, Finding{check, level, fmt.Sprintf(format, args...), mend, summarize(format, args)})
}

func (e *examination) ok(check, format string, args ...any) { e.add(check, OK, "", format, args...) }

// judge adds a finding of the given level if bad is true, and an ok one otherwise.
func (e *examination) judge(bad bool, check string, level Level, mend, format string, args ...any) {
	if !bad {
		level, mend = OK, ""
	}
	e.add(check, level, mend, format, args...)
}

// skipped adds that a check can't be made here. mend says how to make it possible, or is "".
func (e *examination) skipped(check, mend, format string, args ...any) {
	e.add(check, Skipped, mend, format, args...)
}

// failed adds that a question was not answered.
func (e *examination) failed(check string, err error) {
	mend := "grant this user the right, or run yekbar doctor as another user"
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, yekbar.ErrUnavailable) || errors.Is(err, broker.ErrOutage) {
		mend = "run yekbar doctor again when the server answers"
	}
	e.add(check, Warning, mend, "can't check this: %v", err)
}

// unreadable adds that Yekbar's tables could not be read.
func (e *examination) unreadable(check string, err error) {
	var denied *dbadmin.DeniedError
	switch {
	case errors.Is(err, yekbar.ErrSchema) && e.damaged:
		e.skipped(check, repairFirst, "the damaged tables can't be read")
	case errors.Is(err, yekbar.ErrSchema):
		e.add(check, Problem, "create what is missing with the SQL that yekbar migrate --print prints, or restore it from a backup", "the tables have the right version, but are damaged: %v", sqlerror.Cause(err))
	case errors.As(e.Denied(e.ctx, err), &denied):
		e.add(check, Problem, denied.Grant, "this user lacks rights to the tables: %v", sqlerror.Cause(err))
	default:
		e.failed(check, err)
	}
}

// ask scans the only row of a query. If that fails, it adds a finding and returns
// false.
func (e *examination) ask(check string, dest []any, text string, args ...any) bool {
	err := e.SQL.QueryRowContext(e.ctx, text, args...).Scan(dest...)
	if err != nil {
		e.failed(check, err)
	}
	return err == nil
}

// list returns the rows of a query. If that fails, it adds a finding and returns none.
func (e *examination) list(check, text string, args ...any) (rows [][]string) {
	if err := dbadmin.EachRow(e.ctx, e.SQL, text, func(row []string) { rows = append(rows, row) }, args...); err != nil {
		e.failed(check, err)
		return nil
	}
	return rows
}

func (e *examination) connect() bool {
	err := dbadmin.Reach(e.ctx, e.SQL)
	if refused, ok := errors.AsType[*dbadmin.ConnectError](err); ok {
		e.add("connection", Problem, refused.Mend, "%v", err)
	}
	return err == nil
}

// supported reports whether the stores accept the server. If they don't, other findings would
// only distract.
func (e *examination) supported() bool {
	server, err := dbserver.Identify(e.ctx, e.SQL, e.Dialect)
	switch {
	case err != nil:
		e.failed("server", err)
	case server.Refusal != "":
		e.add("server", Problem, server.Mend, "%s", server.Refusal)
		return false
	case server.Vitess != nil:
		e.vitess(*server.Vitess)
	case server.Doubt != "":
		e.add("server", Warning, "run yekbar demo --chaos on it before you rely on it", "%s is not tested: %s", server.Name, server.Doubt)
	}
	return true
}
