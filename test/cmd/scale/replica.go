package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	replicaRole = "replica"
	lockedType  = "locked" // the handler of such a message changes the locked row
)

var payload = []byte(strings.Repeat("x", 256))

// A replicaConfig describes a service and its load. All else has Yekbar's defaults.
type replicaConfig struct {
	Store              storeKind
	URL                string
	Pool               int // connections
	Consumers, Effects int
	Tenants            bool // effects have Config.Tenant

	Work  time.Duration // how long a handler takes
	Call  time.Duration // how long an effect's call takes
	Sends bool          // handlers add a message to the outbox
	Plans bool          // handlers plan an effect

	Rate     int  // messages a second, for the consumers that are not locked, in turns
	Backlog  int  // messages for each consumer, at once
	Locked   int  // consumers that get messages for the locked row
	Flood    int  // calls that one tenant plans before the start
	Requests bool // each probe comes with a request that needs the pool
}

// A replica is the service in its own process. Its broker is in memory.
type replica[Tx any] struct {
	replicaConfig
	store yekbar.Store[Tx]
	exec  func(ctx context.Context, tx Tx, text string) error

	broker  *membroker.Broker
	app     *service.Service[Tx]
	outbox  *outbox.Outbox[Tx]
	effects []*effect.Effect[Tx]

	messages, calls, requests stopwatch
}

func runReplica(ctx context.Context, c replicaConfig, commands <-chan string) error {
	if c.Store == pgxStore {
		pool, err := pgxstore.Open(ctx, fmt.Sprint(c.URL, "&pool_max_conns=", c.Pool))
		if err != nil {
			return err
		}
		r := &replica[pgx.Tx]{replicaConfig: c, store: pgxstore.New(pool, pgxstore.Config{})}
		r.exec = func(ctx context.Context, tx pgx.Tx, text string) error {
			_, err := tx.Exec(ctx, text)
			return err
		}
		return r.run(ctx, commands)
	}

	db, dialect, err := c.Store.openDB(c.URL)
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(c.Pool)
	db.SetMaxIdleConns(c.Pool)
	r := &replica[*sql.Tx]{replicaConfig: c, store: sqlstore.New(db, dialect, sqlstore.Config{})}
	r.exec = func(ctx context.Context, tx *sql.Tx, text string) error {
		_, err := tx.ExecContext(ctx, text)
		return err
	}
	return r.run(ctx, commands)
}

// run returns when the service has stopped, or at the first error. The process then ends.
func (r *replica[Tx]) run(ctx context.Context, commands <-chan string) error {
	if err := r.build(); err != nil {
		return err
	}
	if err := r.planFlood(ctx); err != nil {
		return err
	}

	ended := make(chan error, 2)
	go func() { ended <- r.app.Run(ctx) }()
	go func() {
		if err := r.obey(ctx, commands); err != nil {
			ended <- err
		}
	}()
	return <-ended
}

func (r *replica[Tx]) build() error {
	r.broker = membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	r.app = service.New[Tx](r.store, service.Config{})
	r.outbox = r.app.Outbox(r.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})

	c := effect.Config{Repeat: 23 * time.Hour}
	if r.Tenants {
		c.Consumer.Tenant = func(m *yekbar.Message) (string, error) { return m.Subject, nil }
	}
	for i := range r.Effects {
		r.effects = append(r.effects, r.app.Effect(fmt.Sprint("effect", i), r.call, nil, c, worker.Config{}))
	}
	for i := range r.Consumers {
		r.app.Consume(consumerName(i), r.broker.Source(consumerName(i)), r.handle, yekbar.Config{Scope: yekbar.ScopeGlobal}, worker.Config{})
	}
	return r.app.Err()
}

// consumerName is also the name of the consumer's topic.
func consumerName(i int) string { return fmt.Sprint("consumer", i) }

func (r *replica[Tx]) handle(ctx context.Context, tx Tx, m *yekbar.Message) error {
	r.messages.stop(m.ID)
	wait.For(ctx, r.Work)

	switch {
	case m.Type == lockedType:
		return r.exec(ctx, tx, "UPDATE account SET n = n + 1")
	case r.Sends:
		return r.outbox.Add(ctx, tx, &yekbar.Message{Topic: "out", Payload: m.Payload})
	case r.Plans:
		r.calls.start(m.ID)
		tenant := m.ID[:1] // one of 32
		return r.effects[0].Plan(ctx, tx, &yekbar.Message{Subject: tenant, Payload: []byte(m.ID)})
	}
	return nil
}

func (r *replica[Tx]) call(ctx context.Context, c *effect.Call) ([]byte, error) {
	r.calls.stop(string(c.Payload))
	wait.For(ctx, r.Call)
	return nil, nil
}
