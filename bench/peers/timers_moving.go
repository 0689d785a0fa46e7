package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

// delayStep is how much longer the delay of each turn is than that of the turn before. So a
// timer's due time shows which turn has moved it last.
const delayStep = 24 * time.Hour

// moveInTurns measures the movers. Each round begins with another one.
func (t *timerTrial) moveInTurns(ctx context.Context, pool *pgxpool.Pool, movers []mover, o options) error {
	// These short turns open the connections, and prepare the statements.
	delay := firstDelay
	for _, m := range movers {
		if _, err := m.moveFor(ctx, o.steady/10, o.clients[0], t.Waiting, delay); err != nil {
			return err
		}
	}

	for round := range o.rounds {
		for i := range movers {
			m := movers[(round+i)%len(movers)]
			delay += delayStep

			began := time.Now()
			moved, err := m.moveFor(ctx, o.steady, o.clients[0], t.Waiting, delay)
			if err != nil {
				return err
			}
			t.Moves[m.name] = append(t.Moves[m.name], float64(len(moved))/time.Since(began).Seconds())

			if err := m.check(ctx, pool, t.Waiting, moved, delay); err != nil {
				return err
			}
		}
	}
	return nil
}

// moveFor moves random timers for a time, and returns the number of the timer of each move. Each
// client has its own timers, so that none waits for another's lock.
func (m mover) moveFor(ctx context.Context, d time.Duration, clients, waiting int, delay time.Duration) ([]int, error) {
	end := time.Now().Add(d)
	moved := make([][]int, clients)
	errs := make([]error, clients)

	var all sync.WaitGroup
	for client := range clients {
		all.Go(func() {
			for errs[client] == nil && time.Now().Before(end) {
				number := rand.IntN(waiting/clients)*clients + client
				errs[client] = m.move(ctx, number, delay)
				moved[client] = append(moved[client], number)
			}
		})
	}
	all.Wait()

	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("%s: %w", m.name, err)
	}
	return slices.Concat(moved...), nil
}

// check returns an error unless a turn has moved its timers, and has neither lost nor added one.
func (m mover) check(ctx context.Context, pool *pgxpool.Pool, waiting int, moved []int, delay time.Duration) error {
	var gotWaiting, gotMoved int
	query := "SELECT count(*), count(*) FILTER (WHERE due > now() + $1) FROM (" + m.dueTimes + ") timers (due)"
	if err := pool.QueryRow(ctx, query, delay-delayStep/2).Scan(&gotWaiting, &gotMoved); err != nil {
		return err
	}

	wantMoved := len(slices.Compact(slices.Sorted(slices.Values(moved))))
	if gotWaiting != waiting || gotMoved != wantMoved {
		return fmt.Errorf("%s: %d timers wait and %d were moved, want %d and %d", m.name, gotWaiting, gotMoved, waiting, wantMoved)
	}
	return nil
}
