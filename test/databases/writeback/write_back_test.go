package writeback_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// readThen returns a handler that reads the units, and sends statements with one unit less as $1.
func readThen(write func(ctx context.Context, tx querier, units int) error) handler {
	return func(ctx context.Context, tx querier, _ *yekbar.Message) error {
		units, err := tx.number(ctx, readUnits, 1)
		if err != nil {
			return err
		}
		think()
		return write(ctx, tx, units-1)
	}
}

func TestNoUpdateIsLost(t *testing.T) {
	onEachStore(t, func(s *site) {
		upsert := "INSERT INTO stock VALUES (1, $1) ON CONFLICT (id) DO UPDATE SET units = excluded.units"
		if s.dialect == sqlstore.MariaDB {
			upsert = "INSERT INTO stock VALUES (1, $1) ON DUPLICATE KEY UPDATE units = VALUES(units)"
		}

		for name, h := range map[string]handler{
			"UPDATE": writeBack,
			"upsert": readThen(func(ctx context.Context, tx querier, units int) error { return tx.exec(ctx, upsert, units) }),
			"DELETE and INSERT": readThen(func(ctx context.Context, tx querier, units int) error {
				return errors.Join(tx.exec(ctx, "DELETE FROM stock WHERE id = 1"), tx.exec(ctx, "INSERT INTO stock VALUES (1, $1)", units))
			}),
			"a panic with each error": readThen(func(ctx context.Context, tx querier, units int) error {
				must.Get(0, tx.exec(ctx, setUnits, units))
				return nil
			}),
			"errors hidden by a savepoint": readThen(func(ctx context.Context, tx querier, units int) error {
				_ = tx.exec(ctx, "SAVEPOINT careless")
				if tx.exec(ctx, setUnits, units) != nil {
					_ = tx.exec(ctx, "ROLLBACK TO SAVEPOINT careless")
				}
				return nil
			}),
		} {
			s.run(name, func(s *site) {
				calls := s.work(h, 1, messages(orders))
				s.wantTaken(orders)

				// Without turns, each message would run about four times.
				if calls > 2*orders {
					s.Errorf("%d orders have needed %d calls", orders, calls)
				}
			})
		}

		for _, batch := range []int{10, worker.Adaptive} {
			s.run(fmt.Sprint("batch ", batch), func(s *site) {
				s.work(writeBack, batch, messages(orders))
				s.wantTaken(orders)
			})
		}
	})
}

// This is the wrong twin of the other tests. It also shows that the user's level is never changed.
func TestUpdatesAreLostAtALevelThatTheUserHasSet(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.target.ReadCommitted = true
		s.reopen()

		// SQLite has one writer, whatever the level is.
		want := 2
		var bothHaveRead sync.WaitGroup
		if s.dialect != sqlstore.SQLite {
			want = 1
			bothHaveRead.Add(2)
		}

		s.work(readThen(func(ctx context.Context, tx querier, units int) error {
			if want == 1 {
				bothHaveRead.Done()
				bothHaveRead.Wait()
			}
			return tx.exec(ctx, setUnits, units)
		}), 1, messages(2))
		s.wantTaken(want)
	})
}

func TestLaterMessagesRunOnce(t *testing.T) {
	onEachStore(t, func(s *site) {
		calls := 0
		c := s.consumer(func(ctx context.Context, tx querier, m *yekbar.Message) error {
			calls++
			return writeBack(ctx, tx, m)
		})
		for _, m := range messages(10) {
			must.Get(c.Process(s.Context(), m))
		}

		want := 11
		if s.dialect == sqlstore.SQLite {
			want = 10
		}
		if calls != want {
			s.Errorf("10 messages have needed %d calls, want %d", calls, want)
		}
	})
}

func TestWriteBackInOtherWaysOfPgx(t *testing.T) {
	t.Parallel()
	s := newSite(t, target{Driver: pgxstoreName, DSN: servers.PostgreSQL(t)})
	for name, h := range map[string]handler{
		"Queue": readThen(func(ctx context.Context, tx querier, units int) error {
			return pgxstore.Queue(ctx, tx.tx.(pgx.Tx), yekbar.Statement{SQL: setUnits, Args: []any{units}})
		}),
		"SendBatch": readThen(func(ctx context.Context, tx querier, units int) error {
			var b pgx.Batch
			b.Queue(setUnits, units)
			return tx.tx.(pgx.Tx).SendBatch(ctx, &b).Close()
		}),
		"a named statement": readThen(func(ctx context.Context, tx querier, units int) error {
			if _, err := tx.tx.(pgx.Tx).Prepare(ctx, "set_units", setUnits); err != nil {
				return err
			}
			return tx.exec(ctx, "set_units", units)
		}),
	} {
		s.run(name, func(s *site) {
			s.work(h, 1, messages(orders))
			s.wantTaken(orders)
		})
	}
}

func TestWriteBackInOneStatement(t *testing.T) {
	onPostgreSQL(t, func(s *site) {
		const statement = "UPDATE stock SET units = (SELECT units - 1 FROM stock, pg_sleep(0.001) WHERE id = 1) WHERE id = 1"
		s.workWith(s.statementConsumer(statement), 1, messages(orders))
		s.wantTaken(orders)
	})
}

func TestWriteBackInABatchHandler(t *testing.T) {
	onEachStore(t, func(s *site) {
		s.workWith(must.Get(yekbar.NewBatchConsumer(newName(), s.store, func(ctx context.Context, tx querier, ms []*yekbar.Message) error {
			return readThen(func(ctx context.Context, tx querier, units int) error {
				return tx.exec(ctx, setUnits, units+1-len(ms))
			})(ctx, tx, nil)
		}, yekbar.Config{})), 5, messages(orders))
		s.wantTaken(orders)
	})
}

// Yekbar's own statements take locks and read tables, before and after the handler's.
func TestWriteBackInAThenFuncAndBesideAPlan(t *testing.T) {
	onEachStore(t, func(s *site) {
		do := func(context.Context, *effect.Call) ([]byte, error) { return []byte("done"), nil }
		then := func(ctx context.Context, tx querier, _ *effect.Call, _ []byte) error {
			return readAndWrite(ctx, tx, tx)
		}
		reserve := must.Get(effect.New(newName(), s.store, do, then, effect.Config{}))

		entity := func(m *yekbar.Message) (yekbar.Entity, error) { return yekbar.Entity{Name: m.ID, Version: 1}, nil }
		s.workWith(must.Get(yekbar.NewConsumer(newName(), s.store, func(ctx context.Context, tx querier, m *yekbar.Message) error {
			if err := reserve.Plan(ctx, tx, &yekbar.Message{OrderingKey: m.ID}); err != nil {
				return err
			}
			return readAndWrite(ctx, tx, tx)
		}, yekbar.Config{Entity: entity})), 1, messages(orders/2))
		s.wantTaken(orders / 2)

		s.runUntilApplied(must.Get(reserve.Worker(worker.Config{Concurrency: connections, Logger: s.noWarnings()})), orders/2)
		s.wantTaken(orders)
	})
}

func TestWriteBackBehindAnHTTPKey(t *testing.T) {
	onEachStore(t, func(s *site) {
		h := must.Get(httpkey.New(newName(), s.store, func(w http.ResponseWriter, r *http.Request, tx querier) error {
			// Many handlers answer an error by themselves.
			if readAndWrite(r.Context(), tx, tx) != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
			return nil
		}, httpkey.Config{Caller: httpkey.Anyone, Logger: s.noWarnings()}))

		inParallel(messages(orders), func(m *yekbar.Message) {
			request := httptest.NewRequestWithContext(s.Context(), http.MethodPost, "/orders", nil)
			request.Header.Set("Idempotency-Key", m.ID)
			answer := httptest.NewRecorder()
			h.ServeHTTP(answer, request)
			if answer.Code != http.StatusOK {
				s.Errorf("%s is answered %d", m.ID, answer.Code)
			}
		})
		s.wantTaken(orders)
	})
}

func inParallel(ms []*yekbar.Message, do func(*yekbar.Message)) {
	var (
		all  sync.WaitGroup
		next atomic.Int64
	)
	for range connections {
		all.Go(func() {
			for i := next.Add(1); i <= int64(len(ms)); i = next.Add(1) {
				do(ms[i-1])
			}
		})
	}
	all.Wait()
}

// runReplica says "ready", applies its orders after a line of input, and says how many calls they took.
func runReplica(ctx context.Context, to target, lines <-chan string) error {
	db := to.open(ctx)
	defer db.close()

	var calls atomic.Int64
	consumer := must.Get(yekbar.NewConsumer("inventory", db.store, func(ctx context.Context, tx querier, m *yekbar.Message) error {
		calls.Add(1)
		return writeBack(ctx, tx, m)
	}, yekbar.Config{}))

	subprocess.Say("ready")
	<-lines
	inParallel(messages(2*orders), func(m *yekbar.Message) {
		must.Get(consumer.Process(ctx, m))
	})
	subprocess.Say("calls %d", calls.Load())
	return nil
}

func TestTwoProcessesWriteBack(t *testing.T) {
	onEachStore(t, func(s *site) {
		var replicas []*subprocess.Process
		for range 2 {
			p := subprocess.Start(s.TB, "replica", s.target)
			must.Get(p.WaitLine(time.Minute, "ready"))
			replicas = append(replicas, p)
		}
		for _, p := range replicas {
			p.Send("go")
		}

		total := 0
		for _, p := range replicas {
			line, err := p.WaitPrefix(2*time.Minute, "calls")
			if err != nil {
				s.Fatal(err)
			}
			var calls int
			must.Get(fmt.Sscanf(line, "calls %d", &calls))
			total += calls
		}
		s.wantTaken(4 * orders)

		perMessage := float64(total) / (4 * orders)
		s.Logf("%.2f calls for each message", perMessage)
		if perMessage > 2.5 {
			s.Errorf("each message has needed %.2f calls", perMessage)
		}
	})
}

func TestAReadThroughThePoolCounts(t *testing.T) {
	onEachStore(t, func(s *site) {
		readOverPool := func(ctx context.Context, tx querier, _ *yekbar.Message) error { return readAndWrite(ctx, s.pool, tx) }
		wantRefusal := func(s *site, c *yekbar.Consumer[querier]) {
			if _, err := c.Process(s.Context(), messages(1)[0]); !errors.Is(err, yekbar.ErrOutside) || !yekbar.CountsAsAttempt(err) {
				s.Errorf("got %v, want ErrOutside", err)
			}
			s.wantTaken(0)
		}

		// In a batch, the pool wouldn't show the changes of earlier messages.
		for _, batch := range []int{1, 10} {
			s.run(fmt.Sprint("batch ", batch), func(s *site) {
				if s.dialect == sqlstore.MariaDB {
					wantRefusal(s, s.consumer(readOverPool))
					return
				}
				s.work(readOverPool, batch, messages(orders))
				s.wantTaken(orders)
			})
		}

		s.run("before the transaction", func(s *site) {
			wantRefusal(s, must.Get(yekbar.NewStatementConsumer(newName(), s.store, func(ctx context.Context, _ *yekbar.Message) ([]yekbar.Statement, error) {
				units, err := s.pool.number(ctx, readUnits, 1)
				return []yekbar.Statement{{SQL: fmt.Sprint("UPDATE stock SET units = ", units-1)}}, err
			}, yekbar.Config{})))
		})

		s.run("of another table, or on purpose", func(s *site) {
			calls := s.work(func(ctx context.Context, tx querier, _ *yekbar.Message) error {
				_, showErr := s.pool.number(ctx, "SELECT sold FROM shows")
				_, stockErr := s.pool.number(yekbar.Outside(ctx), readUnits, 1)
				return errors.Join(showErr, stockErr, tx.exec(ctx, takeUnit))
			}, 1, messages(10))
			s.wantTaken(10)
			if calls != 10 {
				s.Errorf("10 messages have needed %d calls", calls)
			}
		})
	})
}
