package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Without the guard's question after a prepare, about one of a hundred races goes wrong.
const races, racersPerNode = 1000, 3

// race lets all nodes do the same for each ID, at the same time.
func race(t *testing.T, shops []*shop, do func(s *shop, id string) error) {
	t.Helper()
	for i := range races {
		together(t, slices.Repeat(shops, racersPerNode), func(s *shop) error {
			return again(func() error { return do(s, strconv.Itoa(i)) })
		})
	}
}

// A conflict can end a transaction during any command of the protocol. So the handlers
// begin with each kind of command, and then make their change.
var firstSteps = map[string]func(context.Context, *sql.Tx) error{
	"a query with arguments": func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, readTotal+" FOR UPDATE", 1).Scan(new(int))
	},
	"a statement that is used again": func(ctx context.Context, tx *sql.Tx) error {
		stmt, err := tx.PrepareContext(ctx, readTotal)
		if err != nil {
			return err
		}
		defer stmt.Close()
		return errors.Join(stmt.QueryRowContext(ctx, 1).Scan(new(int)), stmt.QueryRowContext(ctx, 1).Scan(new(int)))
	},
	"rows that are not read": func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT REPEAT('x', 100) FROM yekbar_outbox_locks").Scan(new(string))
	},
	"a procedure": func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "CALL read_total(?)", 1).Scan(new(int))
	},
	"a transaction of an ORM": func(ctx context.Context, tx *sql.Tx) error {
		inner, err := sqlstore.DB(ctx, tx).BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		_ = inner.QueryRowContext(ctx, readTotal, 1).Scan(new(int)) // the rollback forgives an error
		return inner.Rollback()
	},
}

func (g galera) testRaces(t *testing.T) {
	servers.Long(t)
	for name, step := range firstSteps {
		t.Run(name, func(t *testing.T) {
			shops, _ := g.newShops(t)
			shops[0].exec(t, "CREATE PROCEDURE read_total(which INT) SELECT n FROM total WHERE id = which")
			for _, s := range shops {
				s.Processor = must.Get(yekbar.NewConsumer("inventory", s.store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
					if err := step(ctx, tx); err != nil {
						return err
					}
					return sell((*sql.Tx).ExecContext)(ctx, tx, m)
				}, yekbar.Config{}))
			}
			var unclear atomic.Int64
			race(t, shops, func(s *shop, id string) error {
				_, err := s.Process(t.Context(), &yekbar.Message{ID: id})
				// The store can't tell two claims of the same microsecond apart, and asks a person.
				// One that ignores their times does so in more than a tenth of the races.
				if _, ok := errors.AsType[*yekbar.BoundaryError](err); ok && name == "a procedure" && unclear.Add(1) <= races/100 {
					return nil
				}
				return err
			})
			shops[0].wantSales(t, races)
		})
	}
	t.Run("batches", func(t *testing.T) {
		shops, _ := g.newShops(t)
		for _, s := range shops {
			s.Processor = must.Get(yekbar.NewConsumer("inventory", s.store, readAndSell, yekbar.Config{}))
		}
		race(t, shops, func(s *shop, id string) error {
			results := s.ProcessBatch(t.Context(), []*yekbar.Message{{ID: id + "a"}, {ID: id + "b"}})
			return errors.Join(results[0].Err, results[1].Err)
		})
		shops[0].wantSales(t, 2*races)
	})
	t.Run("each failure is counted", func(t *testing.T) {
		shops, _ := g.newShops(t)
		race(t, shops, func(s *shop, id string) error {
			_, err := whole.Backend(s.store).AddFailure(t.Context(), "inventory", id, "failed")
			return err
		})
		shops[0].await(t, fmt.Sprint("SELECT SUM(failed) = ", races*racersPerNode*len(shops), " FROM yekbar_attempts"))
	})
	t.Run("one call of an effect begins", func(t *testing.T) {
		shops, _ := g.newShops(t)
		charges := must.Get(effect.New("charges", shops[0].store, func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil, effect.Config{}))
		for i := range races {
			check(t, shops[0].store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
				return charges.Plan(ctx, tx, &yekbar.Message{ID: strconv.Itoa(i)})
			}))
		}
		var calls atomic.Int64
		race(t, shops, func(s *shop, id string) error {
			_, begun, err := whole.Backend(s.store).BeginCall(t.Context(), "charges", id, storage.AnyVersion, 0)
			if begun {
				calls.Add(1)
			}
			return err
		})
		if calls.Load() != races {
			t.Errorf("%d calls of %d effects began", calls.Load(), races)
		}
	})
}
