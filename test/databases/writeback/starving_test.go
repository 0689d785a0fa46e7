package writeback_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

const countView = "UPDATE stock SET views = views + 1 WHERE id = 1"

func TestNoHandlerStarvesBesideAnotherProgram(t *testing.T) {
	onServers(t, func(s *site) {
		s.exec("ALTER TABLE stock ADD price INT NOT NULL DEFAULT 5", "ALTER TABLE stock ADD views INT NOT NULL DEFAULT 0")
		const price = "SELECT price FROM stock WHERE id = 1"

		for name, steps := range map[string][]string{
			"a price":                 {price, takeUnit},
			"a customer, and a price": {"SELECT sold FROM shows", price, addSeat, takeUnit},
			"find and save":           {find, save},
			"a wide read":             {"SELECT units FROM stock ORDER BY price, id", save},
		} {
			s.run(name, func(s *site) {
				s.besideProgram(countView, func() {
					if calls := s.work(script(steps...), 1, messages(orders)); calls > 2*orders {
						s.Errorf("%d orders have needed %d calls", orders, calls)
					}
				})
				s.wantTaken(orders)
			})
		}

		s.run("InTx", func(s *site) {
			s.besideProgram(countView, func() {
				must.Get(0, s.store.InTx(s.Context(), func(ctx context.Context, tx querier) error { return writeBack(ctx, tx, nil) }))
			})
			s.wantTaken(1)
		})
	})
}

func TestAWriteBackGetsItsTurnBesideABacklog(t *testing.T) {
	onServers(t, func(s *site) {
		backlog := s.consumer(script(takeUnit))
		var (
			others  sync.WaitGroup
			applied atomic.Int64
			done    atomic.Bool
		)
		for range 4 {
			others.Go(func() {
				for !done.Load() {
					must.Get(backlog.Process(s.Context(), messages(1)[0]))
					applied.Add(1)
				}
			})
		}

		await.True(s.TB, time.Minute, "the backlog is being applied", func() bool { return applied.Load() > 10 })
		s.work(script(find, find, find, save), 1, messages(3))
		done.Store(true)
		others.Wait()
		s.wantTaken(3 + int(applied.Load()))
	})
}

func TestTransfersBothWaysCostNoAttempt(t *testing.T) {
	onServers(t, func(s *site) {
		s.exec("INSERT INTO stock VALUES (2, 1000)")
		s.concurrency = 16
		s.work(script(
			"UPDATE stock SET units = units - 1 WHERE id = 1 + {serial} % 2",
			"UPDATE stock SET units = units + 2 WHERE id = 2 - {serial} % 2",
		), 1, messages(2*orders))
		s.want("SELECT units FROM stock WHERE id = 1", 1000+orders)
		s.want("SELECT units FROM stock WHERE id = 2", 1000+orders)
	})
}

// No lock can be added to a join. The other program here changes the row during each call.
func TestAMessageThatAlwaysLosesWaitsAndShowsInHealth(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		const join = "SELECT units FROM stock JOIN shows USING (id) WHERE 'secret' <> '' AND id < 4711"
		var rivalStopped atomic.Bool
		h := func(ctx context.Context, tx querier, m *yekbar.Message) error {
			if !rivalStopped.Load() {
				must.Get(0, s.pool.exec(context.WithoutCancel(yekbar.Outside(ctx)), "UPDATE stock SET units = units"))
			}
			return script(join, save)(ctx, tx, m)
		}

		quiet := slog.New(slog.DiscardHandler)
		c := must.Get(yekbar.NewConsumer(newName(), s.store, h, yekbar.Config{Logger: quiet}))
		if _, err := c.Process(s.Context(), messages(1)[0]); !errors.Is(err, yekbar.ErrTransient) || yekbar.CountsAsAttempt(err) {
			s.Errorf("got %v, want ErrTransient that costs no attempt", err)
		}

		broker := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
		must.Get(0, broker.Publisher().Publish(s.Context(), messages(1)))
		pauses := yekbar.Backoff{Min: 10 * time.Millisecond, Max: 10 * time.Millisecond}
		w := must.Get(worker.New(broker.Source("orders"), c, worker.Config{MaxAttempts: 1, ParkAfter: time.Nanosecond, Backoff: pauses, Logger: quiet}))
		s.runUntil(w, func() bool {
			problem := w.Health()
			if problem == nil || rivalStopped.Swap(true) {
				return rivalStopped.Load() && w.Stats().Applied == 1 && problem == nil
			}

			const named = "SELECT units FROM stock JOIN shows USING (id) WHERE ? <> ? AND id < ?"
			if !strings.Contains(problem.Error(), named) {
				s.Errorf("Health doesn't name the statement: %v", problem)
			}
			return false
		})

		if stats := w.Stats(); stats.Applied != 1 || stats.Parked == 0 || stats.SetAside > 0 {
			s.Errorf("the worker has %+v; want one message that was parked and then applied", stats)
		}
		s.wantTaken(1)
	})
}
