// Package shop is a service that keeps a worker and a relay busy. It uses only what the
// release has, so that tests can build it with the release too.
//
// Its messages form chains. The handler of a message writes a row into the table applied,
// and adds the next message of the chain to the outbox, twice. The relay sends that to the
// worker's queue. So a chain stops if a message is lost, or if any part stalls.
//
// In the chain Dying, each message first dies and is then replayed. That writes to
// held_messages and audit_log.
package shop

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	_ "github.com/go-sql-driver/mysql" // registers a driver
	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib" // registers a driver
	_ "modernc.org/sqlite"             // registers a driver

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	// Consumer is the name of the consumer, and of its queue.
	Consumer = "shop"
	// Chains is the number of chains. They are numbered from 0.
	Chains = 3
	// Dying is the chain whose messages die.
	Dying = 0
	// Table creates the handler's table. It has no key that would hide a repetition.
	Table = "CREATE TABLE applied (chain_no INT NOT NULL, step INT NOT NULL, micros BIGINT NOT NULL)"

	poll = 20 * time.Millisecond
)

// Run runs the service until ctx ends. driver is pgx, mysql or sqlite, or pgxstore for
// that store.
func Run(ctx context.Context, driver, dsn string) error {
	name, dialect := "pgx", sqlstore.PostgreSQL
	switch driver {
	case "mysql":
		name, dialect = driver, sqlstore.MariaDB
	case "sqlite":
		name, dialect = driver, sqlstore.SQLite
	}
	db, err := sqlstore.Open(name, dsn)
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxIdleConns(10)
	queues, err := sqlbroker.New(db, schema.Dialect(dialect.String()), sqlbroker.Config{})
	if err != nil {
		return err
	}
	if driver != "pgxstore" {
		return serve(ctx, sqlstore.New(db, dialect, sqlstore.Config{}), queues, func(ctx context.Context, tx *sql.Tx, text string) error {
			_, err := tx.ExecContext(ctx, text)
			return err
		})
	}
	pool, err := pgxstore.Open(ctx, dsn)
	if err != nil {
		return err
	}
	defer pool.Close()
	return serve(ctx, pgxstore.New(pool, pgxstore.Config{}), queues, func(ctx context.Context, tx pgx.Tx, text string) error {
		_, err := tx.Exec(ctx, text)
		return err
	})
}

type service[Tx any] struct {
	exec   func(ctx context.Context, tx Tx, text string) error
	outbox *outbox.Outbox[Tx]
	mended sync.Map // the IDs that the handler no longer refuses
}

func serve[Tx any](ctx context.Context, store yekbar.Store[Tx], queues *sqlbroker.Broker, exec func(context.Context, Tx, string) error) (err error) {
	s := &service[Tx]{exec: exec}
	if s.outbox, err = outbox.New(store, outbox.Config{}); err != nil {
		return err
	}
	consumer, err := yekbar.NewConsumer(Consumer, store, s.handle, yekbar.Config{})
	if err != nil {
		return err
	}
	source, err := sqlbroker.NewSource(ctx, queues, sqlbroker.SourceConfig{Queue: Consumer, ByKey: true, PollMin: poll, PollMax: poll})
	if err != nil {
		return err
	}
	publisher, err := sqlbroker.NewPublisher(queues, sqlbroker.PublisherConfig{})
	if err != nil {
		return err
	}
	quiet := slog.New(slog.DiscardHandler)
	w, err := worker.New(source, consumer, worker.Config{Concurrency: Chains, Logger: quiet})
	if err != nil {
		return err
	}
	backend, _ := yekbar.Find[outbox.Backend](store)
	relay, err := outbox.NewRelay(backend, publisher, outbox.RelayConfig{PollMin: poll, PollMax: poll, Logger: quiet})
	if err != nil {
		return err
	}
	for chain := range Chains {
		if err := publisher.Publish(ctx, []*yekbar.Message{message(chain, 0)}); err != nil {
			return err
		}
	}
	operator, _ := yekbar.Find[yekbar.OperatorStore](store)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var (
		all  sync.WaitGroup
		errs [2]error
	)
	all.Go(func() { errs[0] = w.Run(ctx); stop() })
	all.Go(func() { errs[1] = relay.Run(ctx); stop() })
	s.replay(ctx, operator)
	all.Wait()
	return errors.Join(errs[:]...)
}

func message(chain, step int) *yekbar.Message {
	id := fmt.Sprintf("%d-%d", chain, step)
	return &yekbar.Message{ID: id, Source: Consumer, Topic: Consumer, OrderingKey: fmt.Sprint(chain), Payload: []byte(id)}
}

func (s *service[Tx]) handle(ctx context.Context, tx Tx, m *yekbar.Message) error {
	var chain, step int
	if _, err := fmt.Sscanf(m.ID, "%d-%d", &chain, &step); err != nil {
		return err
	}
	if _, mended := s.mended.Load(m.ID); chain == Dying && !mended {
		return yekbar.Permanent(errors.New("not mended yet"))
	}
	if err := s.exec(ctx, tx, fmt.Sprintf("INSERT INTO applied VALUES (%d, %d, %d)", chain, step, time.Now().UnixMicro())); err != nil {
		return err
	}
	return errors.Join(s.outbox.Add(ctx, tx, message(chain, step+1)), s.outbox.Add(ctx, tx, message(chain, step+1)))
}

// replay mends and replays each message of the chain Dying when it is dead, until ctx ends.
func (s *service[Tx]) replay(ctx context.Context, operator yekbar.OperatorStore) {
	ticks := time.NewTicker(poll)
	defer ticks.Stop()
	for step := 0; ctx.Err() == nil; <-ticks.C {
		m := message(Dying, step)
		id := m.Source + " " + m.ID
		switch claim, err := operator.Claim(ctx, Consumer, id); {
		case err == nil && claim.State == yekbar.StateApplied:
			step++
		case err == nil && claim.State == yekbar.StateDead:
			s.mended.Store(m.ID, true)
			_ = operator.Replay(ctx, Consumer, id, nil, yekbar.Actor{Name: "night", Reason: "mended"}) // the next tick tries again
		}
	}
}
