package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

const (
	// In the steady part, a message comes in each steadyGap, and sets a timer with steadyDelay.
	steadyGap   = 10 * time.Millisecond
	steadyDelay = 500 * time.Millisecond
	// setTime is the time that the consumer gets for each message of a burst, before all timers are
	// due. If it needs longer, they wait for it.
	setTime = 500 * time.Microsecond
)

// A firing is the call of a timer's handler.
type firing struct{ due, at time.Time }

// A firingService is a service whose consumer sets a timer for each message.
type firingService struct {
	site      *site
	publisher *natsbroker.Publisher
	firings   chan firing
	sent      int
}

// fire measures how late timers fire, and how fast.
func (t *timerTrial) fire(ctx context.Context, s *site, pool *pgxpool.Pool, o options) (err error) {
	r := &firingService{site: s, firings: make(chan firing, max(steadyTimers(o), o.messages))}
	if r.publisher, err = natsbroker.OpenPublisher(ctx, s.nats); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.publisher.Close(context.WithoutCancel(ctx))) }()

	app := r.assemble(ctx, pool)
	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		ended <- app.Run(running)
		stop()
	}()
	err = t.fireInRounds(running, r, o)

	// A handler reports its firing before COMMIT. Run returns when all have committed.
	stop()
	if err := errors.Join(err, <-ended); err != nil {
		return err
	}
	return r.check(ctx, t.Waiting)
}

func (t *timerTrial) fireInRounds(ctx context.Context, r *firingService, o options) error {
	// The first timer shows that the service has started.
	if _, err := r.steady(ctx, 1); err != nil {
		return err
	}

	for range o.rounds {
		late, err := r.steady(ctx, steadyTimers(o))
		if err != nil {
			return err
		}
		rate, err := r.burst(ctx, o.messages)
		if err != nil {
			return err
		}
		t.Late = append(t.Late, late...)
		t.Bursts = append(t.Bursts, rate)
	}
	return nil
}

func steadyTimers(o options) int { return max(1, int(o.steady/steadyGap)) }

// assemble returns a service with default settings. A message's payload is its timer's due time.
func (r *firingService) assemble(ctx context.Context, pool *pgxpool.Pool) *service.Service[pgx.Tx] {
	onlyErrors := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{Logger: onlyErrors})

	idle := app.Timer(timerName, func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		f := firing{due: m.Time, at: time.Now()}
		if _, err := tx.Exec(ctx, "INSERT INTO ledger VALUES ($1)", m.OrderingKey); err != nil {
			return err
		}
		select {
		case r.firings <- f:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})

	from := app.Source(natsbroker.OpenSource(ctx, r.site.nats+"/"+r.site.name+"/"+durable))
	app.Consume(consumerName, from, yekbar.JSON(func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, due time.Time) error {
		return idle.Set(ctx, tx, m.OrderingKey, time.Until(due), nil)
	}))
	return app
}

// steady sets n timers one by one, and returns how many milliseconds each has fired late. Most are
// due while further messages come.
func (r *firingService) steady(ctx context.Context, n int) (late []float64, err error) {
	tick := time.NewTicker(steadyGap)
	defer tick.Stop()
	for range n {
		if err := r.publish(ctx, 1, time.Now().Add(steadyDelay)); err != nil {
			return nil, err
		}
		<-tick.C
	}

	firings, err := r.await(ctx, n)
	for _, f := range firings {
		late = append(late, milliseconds(f.at.Sub(f.due)))
	}
	return late, err
}

// burst sets n timers that are due together. It returns the rate from the first firing to the last.
func (r *firingService) burst(ctx context.Context, n int) (float64, error) {
	if err := r.publish(ctx, n, time.Now().Add(steadyDelay+time.Duration(n)*setTime)); err != nil {
		return 0, err
	}
	firings, err := r.await(ctx, n)
	if err != nil {
		return 0, err
	}

	slices.SortFunc(firings, func(a, b firing) int { return a.at.Compare(b.at) })
	return float64(n-1) / firings[n-1].at.Sub(firings[0].at).Seconds(), nil
}

// publish sends n messages, each with a new key.
func (r *firingService) publish(ctx context.Context, n int, due time.Time) error {
	messages := make([]*yekbar.Message, n)
	for i := range messages {
		r.sent++
		key := "fired-" + strconv.Itoa(r.sent)
		messages[i] = &yekbar.Message{Topic: r.site.name, ID: key, OrderingKey: key}
		if err := messages[i].SetJSON(due); err != nil {
			return err
		}
	}
	return r.publisher.Publish(ctx, messages)
}

// await returns the next n firings.
func (r *firingService) await(ctx context.Context, n int) (firings []firing, err error) {
	ctx, cancel := context.WithTimeout(ctx, turnBound)
	defer cancel()

	for len(firings) < n {
		select {
		case f := <-r.firings:
			if f.at.Before(f.due) {
				return nil, fmt.Errorf("a timer has fired %v early", f.due.Sub(f.at))
			}
			firings = append(firings, f)
		case <-ctx.Done():
			return nil, fmt.Errorf("only %d of %d timers have fired: %w", len(firings), n, ctx.Err())
		}
	}
	return firings, nil
}

// check returns an error unless each message's timer has fired once, and the others still wait.
func (r *firingService) check(ctx context.Context, waiting int) error {
	var fired, different, left int
	const query = "SELECT count(*), count(DISTINCT id), (SELECT count(*) FROM yekbar.held_messages) FROM ledger"
	if err := r.site.pool.QueryRow(ctx, query).Scan(&fired, &different, &left); err != nil {
		return err
	}
	if fired != r.sent || different != r.sent || left != waiting {
		return fmt.Errorf("%d timers have fired %d times and %d wait; want %d that fire once, and %d that wait", different, fired, left, r.sent, waiting)
	}
	return nil
}
