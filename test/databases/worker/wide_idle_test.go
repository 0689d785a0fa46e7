package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A statementLog is a pgx.QueryTracer that keeps the texts of statements.
type statementLog struct {
	mu    sync.Mutex
	texts []string
}

func (l *statementLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	// On a busy machine, the server may answer before this goroutine begins to wait. With one
	// processor, no other worker could then ask at the same time, and none would share a statement.
	runtime.Gosched()

	l.mu.Lock()
	defer l.mu.Unlock()
	l.texts = append(l.texts, q.SQL)
	return ctx
}

func (*statementLog) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// A budget limits the statements that match a regular expression.
type budget struct {
	what, pattern string
	most          int
}

// want checks the statements since its last call. Each budget must match at least one.
func (l *statementLog) want(t *testing.T, budgets ...budget) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, b := range budgets {
		n, pattern := 0, regexp.MustCompile(b.pattern)
		for _, text := range l.texts {
			if pattern.MatchString(text) {
				n++
			}
		}
		t.Logf("%s: %d", b.what, n)
		if n == 0 || n > b.most {
			t.Errorf("%s: %d statements, want 1 to %d", b.what, n, b.most)
		}
	}
	l.texts = nil
}

// withLoggedStore runs a test in virtual time, which stands still while PostgreSQL works. So a
// busy machine doesn't change which calls come at the same moment.
func withLoggedStore(t *testing.T, test func(*testing.T, *pgxstore.Store, *pgxpool.Pool, *statementLog)) {
	t.Parallel()
	config, log := must.Get(pgxpool.ParseConfig(servers.PostgreSQL(t))), new(statementLog)
	config.ConnConfig.Tracer = log
	config.MaxConns = 4

	synctest.Test(t, func(t *testing.T) {
		pgxstore.Guard(config)
		pool := must.Get(pgxpool.NewWithConfig(t.Context(), config))
		defer pool.Close()
		store := pgxstore.New(pool, pgxstore.Config{Links: true})
		db, _, _ := whole.SQLOf(store).Database()
		defer db.Close() // its goroutine must end with the virtual time

		must.Succeed(t, store.Migrate(t.Context()))
		log.want(t)
		test(t, store, pool, log)
	})
}

// startWide runs a service with consumers, 10 effects and an outbox.
func startWide(t *testing.T, store *pgxstore.Store, b *membroker.Broker, consumers int) (stop func()) {
	handle := func(context.Context, pgx.Tx, *yekbar.Message) error { return nil }
	call := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }

	app := service.New(store, service.Config{Logger: slog.New(slog.DiscardHandler)})
	app.Outbox(b.Publisher(), outbox.Config{}, outbox.RelayConfig{})
	for i := range consumers {
		app.Consume(fmt.Sprint("consumer", i), b.Source(fmt.Sprint("topic", i)), handle, yekbar.Config{}, worker.Config{})
	}
	for i := range 10 {
		app.Effect(fmt.Sprint("effect", i), call, nil, effect.Config{Repeat: time.Hour}, worker.Config{})
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- app.Run(ctx) }()
	<-time.After(900 * time.Millisecond)
	if err := app.Ready(); err != nil {
		t.Error(err)
	}
	return func() {
		cancel()
		must.Succeed(t, <-ended)
	}
}

func TestTheStatementsOfAWideService(t *testing.T) {
	withLoggedStore(t, func(t *testing.T, store *pgxstore.Store, _ *pgxpool.Pool, log *statementLog) {
		b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
		publish := func(consumer int) {
			m := &yekbar.Message{ID: fmt.Sprint("m", consumer), Topic: fmt.Sprint("topic", consumer)}
			must.Succeed(t, b.Publisher().Publish(t.Context(), []*yekbar.Message{m}))
		}

		stop := startWide(t, store, b, 30)
		for i := range 30 {
			publish(i)
		}
		<-time.After(time.Minute)
		log.want(t)
		<-time.After(time.Minute)
		log.want(t,
			budget{"remembered commits", "p.state", 30},
			budget{"counts", "GROUP BY reason", 40},
			budget{"writes of minutes", `worker_minutes" AS m`, 4},
			budget{"reviews of peers", `MAX\(minute`, 3},
			budget{"reviews of risks", `'synchronous_commit'\) s WHERE`, 3},
			budget{"pruning of links", "message_links", 1},
			budget{"an idle minute", "", 600},
		)
		stop()

		// The new consumer is compared with those that the service doesn't have.
		for _, name := range []string{"removed", "of another service"} {
			must.Succeed(t, whole.Backend(store).Register(t.Context(), storage.Registration{Consumer: name, Subscription: name}))
		}

		log.want(t)
		defer startWide(t, store, b, 31)()
		log.want(t,
			budget{"checks of the tables, for the consumers and for the effects", "has_sequence_privilege", 2},
			budget{"a restart", "", 1800},
		)
	})
}
