package sqlbroker_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
)

// A taker receives messages and gives them back or acknowledges them.
type taker struct {
	take func(ctx context.Context) (positions []string, err error)
	drop func(ctx context.Context, position string, done bool) error
}

// checkNeverShared lets all takers receive n messages at the same time. Each
// message is given back once. It returns an error if two takers had a message at
// once.
func checkNeverShared(ctx context.Context, n int, takers []taker) error {
	settling, end := context.WithTimeout(ctx, 4*time.Minute)
	defer end()
	ctx, cancel := context.WithTimeout(settling, 3*time.Minute)
	defer cancel()
	var (
		mu    sync.Mutex
		held  = map[string]bool{}
		seen  = map[string]int{}
		left  = n
		bad   error
		group sync.WaitGroup
	)
	for _, t := range takers {
		group.Go(func() {
			for ctx.Err() == nil {
				ps, err := t.take(ctx)
				mu.Lock()
				for _, p := range ps {
					if held[p] {
						err = fmt.Errorf("two takers have message %s at once", p)
					}
					held[p] = true
					seen[p]++
				}
				mu.Unlock()
				for _, p := range ps {
					mu.Lock()
					held[p] = false
					done := seen[p] > 1
					mu.Unlock()
					if err == nil {
						err = t.drop(settling, p, done)
					}
					mu.Lock()
					if done {
						left--
					}
					mu.Unlock()
				}
				mu.Lock()
				if err != nil && ctx.Err() == nil {
					bad = err
				}
				if bad != nil || left == 0 {
					cancel()
				}
				mu.Unlock()
			}
		})
	}
	group.Wait()
	if bad == nil && left != 0 {
		bad = fmt.Errorf("%d messages are left", left)
	}
	return bad
}

// retryOutage calls ask again after an outage on SQLite. SQLite has one writer, and
// waiting writers are not served in order, so one can wait until that counts as an
// outage.
func (d driver) retryOutage(ctx context.Context, ask func() error) error {
	err := ask()
	for d.dialect == schema.SQLite && errors.Is(err, broker.ErrOutage) && ctx.Err() == nil {
		err = ask()
	}
	return err
}

func TestOneMessageIsOneSourcesAtATime(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, d driver) {
		const n = 300
		dsn := d.newDatabase(t)
		publish(t, d.newBroker(t, d.migrated(t, dsn)), "orders", n)
		var takers []taker
		for range 4 { // brokers of their own, as in separate processes
			s := newSource(t, d.newBroker(t, d.open(t, dsn)), sqlbroker.SourceConfig{Queue: "orders", Lease: 3 * time.Minute, PollMax: 20 * time.Millisecond})
			var mu sync.Mutex
			acks := map[string]func(context.Context) error{}
			nacks := map[string]func(context.Context, time.Duration) error{}
			takers = append(takers, taker{
				take: func(ctx context.Context) (ps []string, err error) {
					var ds []broker.Delivery
					err = d.retryOutage(ctx, func() (err error) { ds, err = s.Receive(ctx, 7); return err })
					mu.Lock()
					defer mu.Unlock()
					for _, d := range ds {
						p := d.Coordinates()
						ps = append(ps, p)
						acks[p], nacks[p] = d.Ack, d.Nack
					}
					return ps, err
				},
				drop: func(ctx context.Context, p string, done bool) error {
					mu.Lock()
					ack, nack := acks[p], nacks[p]
					mu.Unlock()
					if done {
						return d.retryOutage(ctx, func() error { return ack(ctx) })
					}
					return d.retryOutage(ctx, func() error { return nack(ctx, 0) })
				},
			})
		}
		if err := checkNeverShared(t.Context(), n, takers); err != nil {
			t.Error(err)
		}
	}, "MySQL")
}

// TestSharingIsCaught has the wrong twin: it first reads the messages and then
// leases them.
func TestSharingIsCaught(t *testing.T) {
	t.Parallel()
	d := firstDriver("pgx")
	b, db := d.newQueues(t)
	publish(t, b, "orders", 300)
	var takers []taker
	for range 4 {
		takers = append(takers, taker{
			take: func(ctx context.Context) (ps []string, err error) {
				rows, err := db.QueryContext(ctx, "SELECT position FROM "+d.table()+" WHERE due_at <= clock_timestamp() ORDER BY position LIMIT 7")
				if err != nil {
					return nil, err
				}
				defer rows.Close()
				for rows.Next() {
					var p string
					if err := rows.Scan(&p); err != nil {
						return nil, err
					}
					ps = append(ps, p)
				}
				if err := rows.Err(); err != nil {
					return nil, err
				}
				for _, p := range ps {
					if _, err := db.ExecContext(ctx, "UPDATE "+d.table()+" SET due_at = clock_timestamp() + interval '20 s' WHERE position = $1", p); err != nil {
						return nil, err
					}
				}
				return ps, nil
			},
			drop: func(ctx context.Context, p string, done bool) error {
				change := "UPDATE " + d.table() + " SET due_at = clock_timestamp()"
				if done {
					change = "DELETE FROM " + d.table()
				}
				_, err := db.ExecContext(ctx, change+" WHERE position = $1", p)
				return err
			},
		})
	}
	if checkNeverShared(t.Context(), 300, takers) == nil {
		t.Error("checkNeverShared finds no error")
	}
}

// TestALateCommitIsNotPassedOver has a transaction that inserts first and commits
// last.
func TestALateCommitIsNotPassedOver(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, d driver) {
		if d.dialect == schema.SQLite {
			t.Skip("SQLite has one writer at a time")
		}
		b, db := d.newQueues(t)
		s := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", Keep: time.Hour})
		tx, err := db.BeginTx(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer rollback(t, tx)
		if err := newPublisher(t, b).PublishTx(t.Context(), tx, message("early")); err != nil {
			t.Fatal(err)
		}
		publish(t, b, "orders", 1)
		late := brokersuite.Receive(t, s, 1)[0]
		if err := late.Ack(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantNoDelivery(t, s, "before the COMMIT")
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
		b.Nudge("orders")
		early := brokersuite.Receive(t, s, 1)[0]
		if brokersuite.ID(t, early) != "early" || early.Coordinates() >= late.Coordinates() {
			t.Errorf("%q was delivered before %q", late.Coordinates(), early.Coordinates())
		}
		if err := early.Ack(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func rollback(t testing.TB, tx *sql.Tx) {
	t.Helper()
	if err := tx.Rollback(); err != nil && !errors.Is(err, sql.ErrTxDone) {
		t.Error(err)
	}
}
