package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// open checks the URLs and opens the files that the flags name. It changes nothing.
func (r *run) open(ctx context.Context) (err error) {
	wrong := func(err error) error { return &ConfigError{err} }
	if r.config.Broker != "" {
		if _, err := brokers.Parse(r.config.Broker); err != nil {
			return wrong(fmt.Errorf("--broker: %w", err))
		}
	}
	if r.config.Database != "" {
		if r.database, err = database.Parse(r.config.Database); err != nil {
			return wrong(fmt.Errorf("--database: %w", err))
		}
	}
	if r.totals, err = openTotals(r.config.Totals); err != nil {
		return wrong(err)
	}
	r.later(r.totals.discard)
	if r.input, err = openInput(r.config); err != nil {
		return wrong(err)
	}
	r.later(r.input.close)
	if r.dir, err = os.MkdirTemp("", "yekbar-demo-"); err != nil {
		return err
	}
	r.later(func() error { return os.RemoveAll(r.dir) })
	if r.database == nil {
		r.config.Database = "sqlite:" + filepath.Join(r.dir, "shop.db")
		if r.database, err = database.Parse(r.config.Database); err != nil {
			return err
		}
	}
	if r.config.TwoServices {
		if r.second, err = openSecond(r.config, r.dir); err != nil {
			return wrong(err)
		}
	}
	return ctx.Err()
}

// temporaryDatabase reports whether the database is deleted at the end of the run.
func (r *run) temporaryDatabase() bool { return filepath.Dir(r.database.File) == r.dir }

// setUp makes the tables, and the queue on the broker.
func (r *run) setUp(ctx context.Context) (err error) {
	if r.tables, err = r.makeTables(ctx, shopNamespace, r.database); err != nil {
		return err
	}
	r.queue, err = openShopQueue(ctx, r.config, r.tables, filepath.Join(r.dir, "broker"))
	var usage *brokerurl.Error
	switch {
	case errors.As(err, &usage):
		return &ConfigError{fmt.Errorf("--broker: %w", err)}
	case err != nil:
		return err
	}
	r.later(r.queue.close)
	if r.second != nil {
		if err := r.setUpSecond(ctx); err != nil {
			return err
		}
	}
	if r.config.Effects {
		if r.stubs, err = startStubs(r.config); err != nil {
			return err
		}
		r.later(r.stubs.stop)
	}
	where := r.database.String() + ", " + r.tables.where() + " (replaces those of an earlier demo)"
	if r.temporaryDatabase() {
		where = "a temporary SQLite file"
	}
	r.progress.Say("yekbar demo: the stock is in %s; the orders go through %s", where, r.queue.brokerName)
	return nil
}

// makeTables makes the tables of a service. During the run it marks them as in
// use, so that no other demo replaces them.
func (r *run) makeTables(ctx context.Context, n namespace, d *database.Database) (*tables, error) {
	pool := d.Open(nil)
	r.later(func() error {
		pool.Close() // fails for a connection that is lost, which changes no result
		return nil
	})
	t := newTables(n, d, pool)
	if r.config.Chaos {
		t.patience = retryFor
	}
	if err := t.create(ctx); err != nil {
		return nil, err
	}

	stopMarking := wait.Start(context.WithoutCancel(ctx), t.keepInUse)
	r.later(func() error {
		stopMarking()
		return t.release(ctx)
	})
	return t, nil
}

// setUpSecond makes the second service's tables, and the queue between the
// services.
func (r *run) setUpSecond(ctx context.Context) (err error) {
	s := r.second
	if s.tables, err = r.makeTables(ctx, invoicesNamespace, s.database); err != nil {
		return err
	}
	if s.queue, err = r.queue.makeSecond(ctx, r.config, r.tables); err != nil {
		return err
	}
	r.later(func() error { return s.removeQueue(r.queue) })
	if s.queue.PublisherURL == "" {
		return &ConfigError{fmt.Errorf("--broker: %s can't be between two services, because the demo has no relay for it", r.queue.brokerName)}
	}
	s.outbox = database.BackendOf(r.tables.store).OutboxQueue()
	return nil
}
