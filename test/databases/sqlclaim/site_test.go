// Package sqlclaim_test tests PostgreSQL's function claim beside Go's consumers and commands.
package sqlclaim_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

const (
	mark = "SET LOCAL yekbar.in_transaction = on"
	name = "inventory"

	// The results of a claim.
	fresh, duplicate             = "true", "false"
	conflict, paused, renamed    = "YK001", "YK002", "YK003"
	moving, unfit                = "YK004", "YK005"
	badID, outside               = "22023", "25P01"
	inFlight, tryAgain, noRights = "55P03", "40001", "42501"
)

var ada = yekbar.Actor{Name: "ada", Reason: "test"}

// A site has new tables, in a schema with an awkward name. In its SQL, @ stands for that schema.
type site struct {
	*testing.T
	*operate.Operator
	ctx    context.Context
	pool   *pgxpool.Pool
	store  *pgxstore.Store
	schema string
	fail   func(format string, args ...any)
}

func newSite(t *testing.T, url string) *site {
	s := &site{T: t, ctx: t.Context(), schema: servers.UniqueName("s") + ` It's "%"`, fail: t.Errorf}
	config := must.Get(pgxpool.ParseConfig(url))
	config.MaxConns, config.ConnConfig.DefaultQueryExecMode = 12, pgx.QueryExecModeCacheDescribe
	pgxstore.Guard(config)
	s.pool = must.Get(pgxpool.NewWithConfig(s.ctx, config))
	t.Cleanup(s.pool.Close)
	s.store = pgxstore.New(s.pool, pgxstore.Config{Schema: s.schema})
	must.Succeed(t, s.store.Migrate(s.ctx))
	s.Operator = must.Get(operate.New(s.store))
	s.exec("CREATE TABLE @.ledger (id text, side text)")
	return s
}

func (s *site) sql(text string) string {
	return strings.ReplaceAll(text, "@", schema.Quote(schema.PostgreSQL, s.schema))
}

func (s *site) exec(text string) {
	s.Helper()
	_, err := s.pool.Exec(s.ctx, s.sql(text))
	must.Succeed(s, err)
}

func (s *site) want(what string, got, want any) {
	s.Helper()
	if got != want {
		s.fail("%s: got %v, want %v", what, got, want)
	}
}

type querier interface {
	QueryRow(context.Context, string, ...any) pgx.Row
}

// ask returns the value of an expression, or its SQLSTATE.
func (s *site) ask(db querier, expression string, args ...any) string {
	var value any
	err := db.QueryRow(s.ctx, "SELECT "+s.sql(expression), args...).Scan(&value)
	if err != nil {
		return state(err)
	}
	return fmt.Sprint(value)
}

func state(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return fmt.Sprint(err)
}

// begin returns a marked transaction, in which the statements have run.
func (s *site) begin(statements ...string) pgx.Tx {
	tx := must.Get(s.pool.Begin(s.ctx))
	s.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	must.Get(tx.Exec(s.ctx, strings.Join(append(statements, mark), ";")))
	return tx
}

// claimIn claims, and ends the transaction.
func (s *site) claimIn(tx pgx.Tx, list string, args ...any) string {
	result := s.ask(tx, "@.claim("+list+")", args...)
	if err := tx.Commit(s.ctx); err != nil && !errors.Is(err, pgx.ErrTxCommitRollback) {
		return state(err)
	}
	return result
}

// wantClaim claims with a list of arguments in SQL.
func (s *site) wantClaim(list, want string) {
	s.Helper()
	s.want("claim("+list+")", s.claimIn(s.begin(), list), want)
}

func (s *site) consumer(name string, c yekbar.Config) *yekbar.Consumer[pgx.Tx] {
	return must.Get(yekbar.NewConsumer(name, s.store, func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		_, err := tx.Exec(ctx, s.sql("INSERT INTO @.ledger VALUES ($1, 'Go')"), m.ID)
		return err
	}, c))
}

// process returns Go's result in the form of a claim's.
func (s *site) process(c *yekbar.Consumer[pgx.Tx], m yekbar.Message) string {
	r, err := c.Process(s.ctx, &m)
	switch {
	case errors.As(err, new(*yekbar.ConflictError)):
		return conflict
	case errors.As(err, new(*yekbar.IdentityError)):
		return badID
	case err != nil:
		return err.Error()
	}
	return fmt.Sprint(r.Outcome == yekbar.Applied)
}

func newBroker() *membroker.Broker {
	return membroker.New(membroker.Config{Capabilities: membroker.Typical()})
}

func newWorker(b *membroker.Broker, c worker.Processor, formerNames ...string) *worker.Worker {
	return must.Get(worker.New(b.Source("orders"), c, worker.Config{Concurrency: 2, FormerNames: formerNames, Logger: slog.New(slog.DiscardHandler)}))
}

// plant makes the functions wrong, by replacing a part of their text.
func (s *site) plant(right, wrong string) {
	rows := must.Get(s.pool.Query(s.ctx, "SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = $1::text::regnamespace AND proname LIKE 'claim%'", s.sql("@")))
	text := strings.Join(must.Get(pgx.CollectRows(rows, pgx.RowTo[string])), ";")
	if !strings.Contains(text, right) {
		s.Fatalf("no function has %q", right)
	}
	s.exec(strings.ReplaceAll(text, right, wrong))
}

// A twin is a part of the functions, and a wrong text for it.
type twin struct{ right, wrong string }

// prove runs a check on the functions, and wants it to fail on each twin. Only the first twin is
// a short test.
func prove(t *testing.T, check func(*site), twins ...twin) {
	t.Parallel()
	url := servers.PostgreSQL(t)
	check(newSite(t, url))
	for i, w := range twins {
		t.Run("without "+w.right, func(t *testing.T) {
			if i > 0 {
				servers.Long(t)
			}
			s, caught := newSite(t, url), false
			s.fail = func(string, ...any) { caught = true }
			s.plant(w.right, w.wrong)
			check(s)
			if !caught {
				t.Error("the wrong function has passed")
			}
		})
	}
}
