package recovering_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// keysLast is how long the provider of a till remembers a key.
const keysLast = 24 * time.Hour

var (
	onCall   = yekbar.Actor{Name: "ada", Reason: "repaired"}
	unlogged = slog.New(slog.DiscardHandler)
)

// A till is a service whose consumer plans a charge for each order. The payload of every
// message is the customer.
type till struct {
	*testing.T
	store   *memtest.Store
	broker  *membroker.Broker
	box     *outbox.Outbox[*memstore.Tx]
	stop    func()
	options recovering.Options

	// These count at the next start.
	charge      string // the effect's name
	formerNames []string
	config      effect.Config
	id          func(customer string) string // of a charge; "": derived
	receipt     string                       // what plans one after the charge: "then", "consumer" or nothing
	failure     error                        // of the handler
	first       firstStep                    // may be nil
	unstamped   bool                         // see unstampedSource

	mu     sync.Mutex
	orders int
	keys   map[string]time.Time
	made   map[string]int // the calls that took effect, such as "charge c1"
}

// A firstStep begins the handler of an order. If it reports done, no charge is planned.
type firstStep func(context.Context, *memstore.Tx, *yekbar.Message) (done bool, err error)

func withTill(t *testing.T, name string, test func(*till)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &till{
				T: t, store: memtest.New(), broker: membroker.New(membroker.Config{Capabilities: membroker.Typical()}), stop: func() {},
				charge: "charge", config: effect.Config{Repeat: 23 * time.Hour}, id: func(string) string { return "" },
				keys: map[string]time.Time{}, made: map[string]int{},
			}
			s.options.Wait = time.Minute
			s.addBroker("orders")
			defer func() { s.stop() }()
			test(s)
		})
	})
}

// addBroker names the broker of a consumer, which reads the topic of its own name.
func (s *till) addBroker(name string) {
	s.options.Brokers = append(s.options.Brokers, recovering.Broker{Consumer: name, Source: s.broker.Source(name)})
}

func (s *till) pass(d time.Duration) { wait.For(s.Context(), d) }

func (s *till) call(kind string) effect.DoFunc {
	return func(_ context.Context, c *effect.Call) ([]byte, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(c.Header) != 1 {
			s.Errorf("the call has the headers %v, want only its key", c.Header)
		}
		if kind == "receipt" || time.Since(s.keys[c.Key]) > keysLast {
			s.keys[c.Key] = time.Now()
			s.made[kind+" "+string(c.Payload)]++
		}
		return nil, nil
	}
}

func (s *till) ask(_ context.Context, c *effect.Call) ([]byte, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return nil, !s.keys[c.Key].IsZero(), nil
}

// start starts all parts, or restarts them.
func (s *till) start() {
	s.stop()
	ctx, cancel := context.WithCancel(s.Context())
	var parts sync.WaitGroup
	s.stop = func() {
		cancel()
		parts.Wait()
	}
	run := func(part worker.Runner, err error) {
		must.Succeed(s, err)
		parts.Go(func() {
			if err := part.Run(ctx); err != nil && !errors.Is(err, yekbar.ErrBehindBroker) {
				s.Error(err)
			}
		})
	}
	consume := func(name string, h yekbar.Handler[*memstore.Tx]) {
		c, err := yekbar.NewConsumer(name, s.store, h, yekbar.Config{})
		must.Succeed(s, err)
		source := s.broker.Source(name)
		if s.unstamped {
			source = unstampedSource{source}
		}
		run(worker.New(source, c, worker.Config{Logger: unlogged}))
	}
	receipts, err := effect.New("receipt", s.store, s.call("receipt"), nil, effect.Config{})
	must.Succeed(s, err)
	s.box, err = outbox.New(s.store, outbox.Config{})
	must.Succeed(s, err)
	receipt, id, failure, first := s.receipt, s.id, s.failure, s.first
	charges, err := effect.New(s.charge, s.store, s.call("charge"), func(ctx context.Context, tx *memstore.Tx, c *effect.Call, _ []byte) error {
		switch receipt {
		case "then":
			return receipts.Plan(ctx, tx, &yekbar.Message{Payload: c.Payload})
		case "consumer":
			return s.box.Add(ctx, tx, &yekbar.Message{Topic: "paid", Payload: c.Payload})
		}
		return nil
	}, s.config)
	must.Succeed(s, err)
	consume("orders", func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if failure != nil {
			return failure
		}
		if first != nil {
			if done, err := first(ctx, tx, m); done || err != nil {
				return err
			}
		}
		return charges.Plan(ctx, tx, &yekbar.Message{ID: id(string(m.Payload)), Payload: m.Payload})
	})
	if receipt == "consumer" {
		consume("paid", func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			return receipts.Plan(ctx, tx, &yekbar.Message{Payload: m.Payload})
		})
	}
	run(charges.Worker(worker.Config{Logger: unlogged, FormerNames: s.formerNames}))
	run(receipts.Worker(worker.Config{Logger: unlogged}))
	run(outbox.NewRelay(s.store, s.broker.Publisher(), outbox.RelayConfig{Logger: unlogged}))
}

func (s *till) nextOrder() *yekbar.Message {
	s.orders++
	customer := fmt.Sprint("c", s.orders)
	return &yekbar.Message{Topic: "orders", ID: customer, Payload: []byte(customer)}
}

// order publishes n orders, and gives the workers time for them.
func (s *till) order(n int) {
	for range n {
		must.Succeed(s, s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{s.nextOrder()}))
	}
	s.pass(20 * time.Second)
}

func (s *till) addToOutbox(m *yekbar.Message) {
	must.Succeed(s, s.store.InTx(s.Context(), func(ctx context.Context, tx *memstore.Tx) error { return s.box.Add(ctx, tx, m) }))
}

func (s *till) restore(backup *memtest.Store) {
	s.stop()
	s.store = backup
}

// lose takes four orders, and loses the last two by a restore.
func (s *till) lose() (backupTime time.Time) {
	s.start()
	s.order(2)
	backup, backupTime := s.store.Backup(), time.Now()
	s.order(2)
	s.restore(backup)
	return backupTime
}

func (s *till) operator() *operate.Operator {
	o, err := operate.New(s.store)
	must.Succeed(s, err)
	return o
}

func apply[R any](p *operate.Plan[R], err error) (r R, _ error) {
	if err != nil {
		return r, err
	}
	return p.Apply(context.Background(), onCall)
}

func (s *till) begin() (recovering.Result, error) {
	return apply(recovering.PlanBegin(s.Context(), s.operator(), s.options))
}

func (s *till) finish() (recovering.Result, error) {
	return apply(recovering.PlanFinish(s.Context(), s.operator(), s.options))
}

// ok returns a result as text.
func (s *till) ok(result any, err error) string {
	s.Helper()
	must.Succeed(s, err)
	return fmt.Sprintf("%+v", result)
}

func (s *till) says(got, want string) {
	s.Helper()
	if !strings.Contains(got, want) {
		s.Errorf("got %s\nwant %q in it", got, want)
	}
}

func (s *till) fails(part func() (recovering.Result, error), kind error, text string) {
	s.Helper()
	_, err := part()
	if !errors.Is(err, kind) {
		s.Fatalf("got %v, want %v", err, kind)
	}
	s.says(err.Error(), text)
}

func (s *till) recoverAll() string {
	s.Helper()
	s.ok(s.begin())
	s.start()
	return s.ok(s.finish())
}

// settle decides about the unknown calls like a person who searches by customer. It returns
// how many there were.
func (s *till) settle() (n int) {
	for range 3 {
		s.pass(2 * time.Minute)
		for h, err := range s.store.Held(s.Context(), yekbar.HeldFilter{Reason: yekbar.ReasonUnknown}) {
			must.Succeed(s, err)
			n++
			if kind, _, _ := strings.Cut(h.Consumer, "-"); s.calls()[kind+" "+string(h.Message.Payload)] > 0 {
				must.Succeed(s, s.store.EffectDone(s.Context(), h.Consumer, h.MessageID, storage.AnyVersion, nil, onCall))
			} else {
				must.Succeed(s, s.store.RepeatEffect(s.Context(), h.Consumer, h.MessageID, storage.AnyVersion, "", onCall))
			}
		}
	}
	return n
}

func (s *till) calls() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.made)
}

// wantExact settles so many unknown calls. Then each call must have taken effect once.
func (s *till) wantExact(unknown int) {
	s.Helper()
	if n := s.settle(); n != unknown {
		s.Errorf("%d calls were unknown, want %d", n, unknown)
	}
	want := map[string]int{}
	for i := range s.orders {
		want[fmt.Sprint("charge c", i+1)] = 1
		if s.receipt != "" {
			want[fmt.Sprint("receipt c", i+1)] = 1
		}
	}
	if got := s.calls(); !maps.Equal(got, want) {
		s.Errorf("the calls are %v, want %v", got, want)
	}
	for h, err := range s.store.Held(s.Context(), yekbar.HeldFilter{}) {
		s.Errorf("still held: %+v, %v", h, err)
	}
	s.wantPaused()
}

func (s *till) wantPaused(want ...string) {
	s.Helper()
	all, err := s.store.Consumers(s.Context())
	must.Succeed(s, err)
	var got []string
	for _, c := range all {
		if c.Paused {
			got = append(got, c.Name)
		}
	}
	if !slices.Equal(got, want) {
		s.Errorf("%q are paused, want %q", got, want)
	}
}
