package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// A site has the database and the queue for one turn of one contestant.
type site struct {
	postgres string // the URL of the site's own database
	via      string // the URL with which the contestant reaches that database
	nats     string
	name     string // name of the database, and of the stream or topic
	ackWait  time.Duration
	pool     *pgxpool.Pool
	queue    queue
	proxy    *proxy.Proxy // nil: the contestant connects directly
	drop     func(context.Context) error
}

// openSite creates a database with the rows that orders change, and the contestant's queue.
func openSite(ctx context.Context, servers servers, c contestant, ackWait time.Duration) (s *site, err error) {
	s = &site{nats: servers.nats, name: "yekbar_peers_" + strings.ToLower(rand.Text()[:10]), ackWait: ackWait}
	u, err := url.Parse(servers.postgres)
	if err != nil || u.Host == "" {
		return nil, errors.New("PostgreSQL's URL must be like postgres://USER:PASSWORD@HOST:PORT/DATABASE")
	}
	u.Path = "/" + s.name
	s.postgres, s.via = u.String(), u.String()
	admin, err := pgx.Connect(ctx, servers.postgres)
	if err != nil {
		return nil, err
	}
	s.drop = func(ctx context.Context) error {
		_, err := admin.Exec(ctx, "DROP DATABASE IF EXISTS "+s.name+" WITH (FORCE)")
		return errors.Join(err, admin.Close(ctx))
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("%s: %w", c.name, err), s.close(context.WithoutCancel(ctx)))
		}
	}()
	if _, err := admin.Exec(ctx, "CREATE DATABASE "+s.name); err != nil {
		return nil, err
	}
	if s.pool, err = pgxpool.New(ctx, s.postgres); err != nil {
		return nil, err
	}
	for _, sql := range []string{
		"CREATE TABLE stock (id int PRIMARY KEY, units bigint NOT NULL) WITH (fillfactor = 50)",
		fmt.Sprintf("INSERT INTO stock SELECT i, 0 FROM generate_series(1, %d) i", rows),
		"CREATE TABLE handled (id text PRIMARY KEY, at timestamptz NOT NULL DEFAULT now())", // for contestants without a table of their own
		"CREATE TABLE seen (id text NOT NULL)",                                              // for looksFirst
		"CREATE TABLE ledger (id text NOT NULL)",                                            // for orders that read
		"VACUUM ANALYZE stock",
	} {
		if _, err := s.pool.Exec(ctx, sql); err != nil {
			return nil, err
		}
	}
	s.queue, err = c.queue(ctx, s)
	return s, err
}

func (s *site) close(ctx context.Context) error {
	var err error
	if s.queue != nil {
		err = s.queue.close(ctx)
	}
	if s.proxy != nil {
		err = errors.Join(err, s.proxy.Close())
	}
	if s.pool != nil {
		s.pool.Close()
	}
	return errors.Join(err, s.drop(ctx))
}

// moveAway puts a proxy between the contestant and the database, which adds latency to each
// round trip. It runs in the benchmark's process, so its processor time is not the contestant's.
func (s *site) moveAway(latency time.Duration) error {
	u, err := url.Parse(s.postgres)
	if err != nil {
		return err
	}
	if s.proxy, err = proxy.NewTCP(proxy.TCP{Servers: []string{net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "5432"))}}); err != nil {
		return err
	}
	s.proxy.SetLatency(latency)
	u.Host = s.proxy.Address()
	s.via = u.String()
	return nil
}

// check returns an error unless the tables show each order once.
func (s *site) check(ctx context.Context, orders []order) error {
	taken, err := s.taken(ctx)
	if err != nil {
		return err
	}
	if lost, doubled := tally(orders, taken); lost+doubled > 0 {
		return fmt.Errorf("orders were lost or doubled although nothing was killed: %d units were not taken, and %d too many", lost, doubled)
	}
	if !orders[0].Reads {
		return nil
	}
	var entries, different int
	if err := s.pool.QueryRow(ctx, "SELECT count(*), count(DISTINCT id) FROM ledger").Scan(&entries, &different); err != nil {
		return err
	}
	if entries != len(orders) || different != entries {
		return fmt.Errorf("the ledger has %d entries for %d different orders, want one for each of %d", entries, different, len(orders))
	}
	return nil
}

// taken returns how many units were taken from each row.
func (s *site) taken(ctx context.Context) (map[int]int, error) {
	rows, err := s.pool.Query(ctx, "SELECT id, -units FROM stock WHERE units <> 0")
	if err != nil {
		return nil, err
	}
	taken := map[int]int{}
	var row, units int
	_, err = pgx.ForEachRow(rows, []any{&row, &units}, func() error {
		taken[row] = units
		return nil
	})
	return taken, err
}

// drained waits until every order is acknowledged. If ctx ends first, it returns
// how many are not.
func (s *site) drained(ctx context.Context, every time.Duration) (left int, err error) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		left, err := s.queue.left(context.WithoutCancel(ctx))
		if err != nil || left == 0 {
			return left, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return left, nil
		}
	}
}
