package demo

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/orders"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	// concurrency is how many orders a worker process handles at the same time.
	concurrency = 4
	// attemptTimeout bounds the handling of an order.
	attemptTimeout = 2 * time.Second
)

// The following apply with chaos.
const (
	// maxCrashes is after how many crashes a message counts as the cause. It
	// hardly ever happens that random kills hit a good order so often while it
	// runs alone.
	maxCrashes = 3
	// parkAfter is short, so that some messages are parked in the database.
	parkAfter = 500 * time.Millisecond
	// startTimeout is how long a message that another process began with is
	// assumed to be still running. A real consumer should wait longer. Here it
	// must be longer than without chaos, where a wrong assumption has no
	// consequence.
	startTimeout = 3 * attemptTimeout
)

// Work is a worker or relay process. It reads its configuration and commands
// from in, writes events to out, and logs to log. It returns when it is told to
// stop. If the parent dies, or tells it to, it kills itself.
func Work(ctx context.Context, in io.Reader, out io.Writer, log *slog.Logger) (err error) {
	lines := json.NewDecoder(in)
	var c workerConfig
	if err := lines.Decode(&c); err != nil {
		return fmt.Errorf("only yekbar demo can start this command, not by hand: no configuration on standard input: %w", err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer func() {
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			err = nil // it was told to stop before it was ready
		}
	}()
	r := &reporter{w: out}
	k := &killSwitch{reporter: r, log: log}
	go followCommands(lines, stop, k)

	db, err := database.Parse(c.Database)
	if err != nil {
		return err
	}
	if c.DatabaseVia != "" {
		if err := db.Through(c.DatabaseVia); err != nil {
			return err
		}
	}
	pool := db.Open(k.wrap)
	defer pool.Close()
	if c.Role == relays {
		return relay(ctx, newTables(shopNamespace, db, pool), c, k)
	}
	n := shopNamespace
	if c.Role == booksInvoice {
		n = invoicesNamespace
	}
	t := newTables(n, db, pool)
	source, err := openSource(ctx, c)
	if err != nil {
		return errors.Join(err, ctx.Err())
	}
	source = &countingSource{newLossyAcks(source, c), r}
	if c.Naive != "" && c.Naive != InHandler {
		return (&naive{kind: c.Naive, tables: t, source: source, reporter: r, log: log}).run(ctx)
	}
	s, err := newService(t, c, k)
	if err != nil {
		return err
	}
	return consume(ctx, t, source, k, c.Chaos, s)
}

func openSource(ctx context.Context, c workerConfig) (source broker.Source, err error) {
	patience := time.Duration(0)
	if c.Chaos {
		patience = retryFor // the broker may be down at this moment
	}
	err = retry(ctx, patience, func() (err error) {
		source, err = brokers.OpenSource(ctx, c.Source, c.BrokerVia)
		return err
	})
	return source, err
}

// A service is a consumer: its name, how it identifies messages, and its handler.
type service struct {
	name    string
	id      yekbar.IDFunc
	handle  yekbar.Handler[*sql.Tx]
	effects *effects // that the handler plans; nil: none
}

func newService(t *tables, c workerConfig, k *killSwitch) (service, error) {
	if c.Role == booksInvoice {
		return service{name: invoicesName, id: yekbar.IDFromTransport, handle: t.bookInvoice}, nil
	}
	take := func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		return takeStock(ctx, t, tx, m, k)
	}
	s := service{name: consumerName, id: yekbar.IDFromHeader(invoiceHeader), handle: take}
	switch {
	case c.Accepted != "":
		box, err := outbox.New(t.store, outbox.Config{})
		s.handle = both(take, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			return accept(ctx, box, tx, c.Accepted, m)
		})
		return s, err
	case c.Payments != "":
		e, err := newEffects(t, c, k)
		if err != nil {
			return s, err
		}
		if c.Naive == InHandler {
			s.handle = both(take, e.callInHandler)
			return s, nil
		}
		s.handle = both(take, e.plan)
		s.effects = e
	}
	return s, nil
}

// both returns a handler that calls two handlers in the same transaction.
func both(first, second yekbar.Handler[*sql.Tx]) yekbar.Handler[*sql.Tx] {
	return func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		if err := first(ctx, tx, m); err != nil {
			return err
		}
		return second(ctx, tx, m)
	}
}

// takeStock is the first service's handler. A header of a bad message tells it
// to die or to refuse the order.
func takeStock(ctx context.Context, t *tables, tx *sql.Tx, m *yekbar.Message, k *killSwitch) error {
	o, err := orders.Parse(m.Payload)
	if err != nil {
		return yekbar.Permanent(err)
	}
	if err := t.take(ctx, tx, o); err != nil {
		return err
	}
	switch m.Header.Get(badHeader) {
	case deadlyOrder:
		k.kill(inHandler)
	case refusedOrder:
		return yekbar.Permanent(errRefusedOrder)
	}
	return nil
}

// consume runs a consumer as any user of Yekbar would write it, except that it
// reports the result of each message to the parent.
func consume(ctx context.Context, t *tables, source broker.Source, k *killSwitch, chaos bool, s service) error {
	config := yekbar.Config{
		ID:      s.id,
		Timeout: attemptTimeout,

		// The demo's tables are all in its one database, even if that is a shard of Vitess.
		CheckTenant: func(context.Context, *yekbar.Message) error { return nil },
	}
	workerConfig := worker.Config{
		Concurrency: concurrency,
		Backoff:     yekbar.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second},
		Grace:       5 * time.Second,
		MaxCrashes:  1000, // the demo kills the workers, not a message
		// The shortest allowed time. If two workers were killed while they
		// handled an order, the order waits this long; the default is 21 s. If
		// the worker is in fact alive, that does no harm: the claim decides,
		// and MaxCrashes is never reached.
		StartTimeout: attemptTimeout,
		Logger:       k.log,
	}
	if chaos {
		config.ClaimWait = chaosClaimWait
		workerConfig.MaxCrashes = maxCrashes
		workerConfig.ParkAfter = parkAfter
		workerConfig.StartTimeout = startTimeout
	}
	consumer, err := yekbar.NewConsumer(s.name, t.store, s.handle, config)
	if err != nil {
		return err
	}
	w, err := worker.New(source, &reportingConsumer{consumer, k.reporter}, workerConfig)
	if err != nil {
		return err
	}
	workers := []worker.Runner{w}
	if s.effects != nil {
		t.db.SetMaxIdleConns(3 * concurrency) // otherwise the three workers connect again and again
		others, err := s.effects.workers(workerConfig)
		if err != nil {
			return err
		}
		workers = append(workers, others...)
	}
	if err := k.reporter.report(event{Kind: eventReady}); err != nil {
		return err
	}
	return worker.RunAll(ctx, workers...)
}

// A reportingConsumer tells the parent the result of each message.
type reportingConsumer struct {
	*yekbar.Consumer[*sql.Tx]
	reporter *reporter
}

// Process is that of Consumer.
func (r *reportingConsumer) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	result, err := r.Consumer.Process(ctx, m)
	return r.report(ctx, m, result, err)
}

// ProcessHeld is that of Consumer.
func (r *reportingConsumer) ProcessHeld(ctx context.Context, h *yekbar.HeldMessage) (yekbar.Result, error) {
	result, err := r.Consumer.ProcessHeld(ctx, h)
	return r.report(ctx, &h.Message, result, err)
}

func (r *reportingConsumer) report(ctx context.Context, m *yekbar.Message, result yekbar.Result, err error) (yekbar.Result, error) {
	e := event{Invoice: m.Header.Get(invoiceHeader)}
	var (
		conflict *yekbar.ConflictError
		identity *yekbar.IdentityError
	)
	switch {
	case errors.As(err, &conflict), errors.As(err, &identity), errors.Is(err, errRefusedOrder):
		e.Kind = eventSetAside
	case err != nil && ctx.Err() != nil:
		return result, err // the worker is being stopped
	case errors.Is(err, yekbar.ErrInFlight):
		e.Kind = eventGivenBack // another worker is handling the same message; not an error
	case err != nil:
		e.Kind, e.Error = eventGivenBack, shortError(err)
	case result.Outcome == yekbar.Duplicate:
		e.Kind = eventDuplicate
	default:
		e.Kind = eventApplied
	}
	return result, errors.Join(err, r.reporter.report(e))
}

// shortError shortens an error, so that the event fits into one atomic write to
// a pipe.
func shortError(err error) string {
	const most = 1000
	s := err.Error()
	return s[:min(most, len(s))]
}
