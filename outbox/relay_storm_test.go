package outbox_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

var (
	storms    = flag.Uint64("storms", 12, "how many seeds TestOrderUnderEverything runs")
	firstSeed = flag.Uint64("storm", 0, "the first of these seeds")
)

// TestOrderUnderEverything lets everything go wrong at the same time. Relays start
// and stop, stall for longer than their leases, and lose answers of brokers and of
// the database. Destinations are unavailable for minutes. Messages fail, some of
// them always. A person retries and discards some.
//
// Then all messages must have arrived, the state of the relays must be consistent,
// and idle relays must be quiet. The messages of each key and destination must have
// arrived in the order of their positions, apart from repeats. These don't count
// for the order: scheduled messages, which only wait for their time; discarded
// ones; and dead ones with GoOn, for the others go on.
func TestOrderUnderEverything(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*storms; seed++ {
		if seed > 0 && testrun.Quick() {
			break
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newStorm(t, seed).run() })
		})
	}
}

type sent struct {
	key, topic string
	unordered  bool // it may arrive at any time
	discarded  bool // it need not arrive
}

// A storm is one run with a seed.

type storm struct {
	*lab
	about  string
	random *rand.Rand // the test's own goroutine's
	config outbox.RelayConfig
	to     map[string]*recorder // by the first part of the topic
	calls  atomic.Int64

	mu       sync.Mutex
	fate     *rand.Rand
	sent     map[string]*sent // by payload
	order    map[string][]string
	calm     bool
	relays   []*running
	calledAt time.Time // the last call of the database
	atOnce   int       // calls at that time
}

type running struct {
	outbox.Inspected
	stop func()
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func newStorm(t *testing.T, seed uint64) *storm {
	r := rand.New(rand.NewPCG(seed, 1))
	s := &storm{
		lab: newLab(t), random: r, fate: rand.New(rand.NewPCG(seed, 2)),
		sent: map[string]*sent{}, order: map[string][]string{}, to: map[string]*recorder{},
	}
	keeps := pick(r, false, true)
	began := time.Now()
	outage := time.Duration(1+r.IntN(300)) * time.Second
	for _, name := range []string{"orders", "billing"} {
		s.to[name] = &recorder{
			keeps: keeps,
			answer: func(m *yekbar.Message) error {
				away := time.Since(began)%(3*outage) < outage
				switch poison := strings.HasSuffix(string(m.Payload), "7"); {
				case s.calmed():
					return nil
				case away && (name == "billing" || strings.HasSuffix(m.Topic, ".late")):
					return fmt.Errorf("%w: no leader", broker.ErrOutage)
				case poison && m.Topic == "orders.breaks":
					return fmt.Errorf("%w: EOF", broker.ErrOutage)
				case poison, s.chance(3):
					return errors.New("refused")
				}
				return nil
			},
			lose: func() bool { return s.chance(3) },
			delay: func() time.Duration {
				if s.chance(2) {
					return 3 * time.Second // over the lease
				}
				return 20 * time.Millisecond
			},
		}
	}
	s.config = outbox.RelayConfig{
		Batch: pick(r, 1, 3, 16, 200), InFlight: pick(r, 1, 2, 4), Lease: 2 * time.Second, MaxAttempts: pick(r, 1, 3, 1000),
		Backoff: yekbar.Backoff{Min: 100 * time.Millisecond, Max: pick(r, time.Second, time.Minute)},
		GoOn:    pick(r, true, false), Keep: pick(r, 0, time.Second),
		Routes: []outbox.Route{{Pattern: "billing.*", To: s.to["billing"]}, {Pattern: "orders.*", To: s.to["orders"]}},
		Logger: slog.New(slog.DiscardHandler),
	}
	s.about = fmt.Sprintf("keeps order %v, %+v, outages of %v", keeps, s.config, outage)
	return s
}

func (s *storm) calmed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calm
}

// chance reports whether something goes wrong now. Nothing does when it is calm.
func (s *storm) chance(percent int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.calm && s.fate.IntN(100) < percent
}

// A registry remembers which messages the relays declare dead.
type registry struct {
	*memtest.Store
	s *storm
}

type registryQueue struct {
	outboxtable.Queue
	s *storm
}

func (r registry) OutboxQueue() outboxtable.Queue {
	return registryQueue{r.Store.OutboxQueue(), r.s}
}

func (q registryQueue) Settle(ctx context.Context, settled []outboxtable.Settled, keep bool) (int, error) {
	q.s.mu.Lock()
	for _, dead := range settled {
		if dead.Dead && q.s.config.GoOn {
			q.s.sent[string(dead.Message.Payload)].unordered = true
		}
	}
	q.s.mu.Unlock()
	return q.Queue.Settle(ctx, settled, keep)
}

// called counts the calls of the database. It ends the test when a relay calls it
// again and again without any time passing, for then the test would never end.
func (s *storm) called() {
	s.calls.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); !now.Equal(s.calledAt) {
		s.calledAt, s.atOnce = now, 0
	}
	if s.atOnce++; s.atOnce > 20_000 {
		panic("a relay calls the database without end: " + s.about)
	}
}

func (s *storm) start() *running {
	s.t.Helper()
	r, err := outbox.NewRelay(faulty{registry{s.store, s}, func(percent int) bool {
		if percent == 20 { // each call of the database asks for this once
			s.called()
		}
		return s.chance(percent)
	}}, nil, s.config)
	if err != nil {
		s.t.Fatal(err)
	}
	w := outbox.Inspect(r)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	return &running{w, func() {
		cancel()
		if err := <-ended; err != nil {
			s.t.Errorf("Run: %v", err)
		}
	}}
}

func (s *storm) run() {
	defer func() {
		if s.t.Failed() {
			s.t.Log(s.about)
		}
	}()
	r := s.random
	for range 1 + r.IntN(3) {
		s.relays = append(s.relays, s.start())
	}
	var txs sync.WaitGroup
	keys := pick(r, 1, 4, 40, 400)
	n := 0
	for range 100 {
		var ms []*yekbar.Message
		for range 1 + r.IntN(pick(r, 1, 5, 20)) {
			n++
			key := fmt.Sprint("key-", r.IntN(keys))
			if r.IntN(10) == 0 {
				key = ""
			}
			ms = append(ms, &yekbar.Message{
				Topic:       pick(r, "orders.accepted", "orders.accepted", "orders.late", "orders.breaks", "billing.due", "billing.due", "billing.late", "nowhere"),
				OrderingKey: key, Payload: []byte(fmt.Sprint(n)),
			})
		}
		var at time.Time
		if r.IntN(8) == 0 {
			at = time.Now().Add(time.Duration(r.IntN(100)) * time.Second)
		}
		open, back := time.Duration(0), r.IntN(20) == 0
		if r.IntN(10) == 0 {
			open = time.Duration(r.IntN(60)) * time.Second
		}
		txs.Go(func() { s.add(ms, at, open, back) })
		switch r.IntN(30) {
		case 0: // one relay stops, another starts
			s.relays[0].stop()
			s.relays = append(s.relays[1:], s.start())
		case 1:
			pass(time.Duration(r.IntN(60)) * time.Second)
		case 2, 3, 4:
			s.operate(r)
		default:
			pass(time.Duration(r.IntN(500)) * time.Millisecond)
		}
		s.look(false)
	}
	txs.Wait()
	pass(time.Minute)
	s.mu.Lock()
	s.calm = true
	s.mu.Unlock()
	s.settle()
	s.check()
	for _, relay := range s.relays {
		relay.stop()
	}
}

func (s *storm) add(ms []*yekbar.Message, at time.Time, open time.Duration, back bool) {
	tx := s.begin()
	ctx := context.Background()
	err := s.box.AddOrdered(ctx, tx, ms...)
	if err == nil && !at.IsZero() { // this transaction has the keys for itself
		for _, m := range slices.Clone(ms) {
			later := &yekbar.Message{Topic: m.Topic, OrderingKey: m.OrderingKey, Payload: append(slices.Clone(m.Payload), " later"...)}
			if err = s.box.AddAt(ctx, tx, at, later); err != nil {
				break
			}
			ms = append(ms, later)
		}
	}
	if err != nil {
		s.t.Error(err)
	}
	if !back { // no other transaction adds to these keys until this one has committed
		s.mu.Lock()
		for _, m := range ms {
			s.sent[string(m.Payload)] = &sent{key: m.OrderingKey, topic: m.Topic, unordered: m.OrderingKey == "" || strings.HasSuffix(string(m.Payload), "later")}
			line := m.OrderingKey + " to " + strings.Split(m.Topic, ".")[0]
			s.order[line] = append(s.order[line], string(m.Payload))
		}
		s.mu.Unlock()
	}
	pass(open)
	if back {
		err = tx.Rollback()
	} else {
		err = tx.Commit(ctx)
	}
	if err != nil {
		s.t.Error(err)
	}
}

// operate retries and discards some rows, as a person would.
func (s *storm) operate(r *rand.Rand) (dead int) {
	queue := s.store.OutboxQueue()
	by := yekbar.Actor{Name: "ada", Reason: "storm"}
	for row, err := range queue.Rows(context.Background(), outboxtable.Filter{}) {
		if err != nil {
			s.t.Fatal(err)
		}
		if row.State == outboxtable.Sent || row.State == outboxtable.Waiting && (s.calmed() || r.IntN(100) > 0) {
			continue
		}
		s.mu.Lock()
		m := s.sent[string(row.Message.Payload)]
		discard := r.IntN(10) == 0 || row.State == outboxtable.Dead && m.topic == "nowhere"
		if row.State == outboxtable.Dead {
			dead++
		}
		m.discarded = m.discarded || discard
		s.mu.Unlock()
		if discard {
			err = queue.Discard(context.Background(), row.Position, storage.AnyVersion, by)
		} else {
			err = queue.Retry(context.Background(), row.Position, storage.AnyVersion, by)
		}
		if err != nil && !errors.Is(err, outboxtable.ErrNoRow) {
			s.t.Error(err)
		}
	}
	return dead
}

// settle waits until no row is left. A person looks after the dead ones.
func (s *storm) settle() {
	for end := time.Now().Add(time.Hour); ; pass(time.Second) {
		dead := s.operate(s.random)
		if st := s.stats(); st.Waiting+st.Scheduled+st.Dead+st.HeldKeys == 0 && dead == 0 {
			return
		} else if time.Now().After(end) {
			s.t.Fatalf("after an hour: %+v", st)
		}
	}
}

func (s *storm) look(idle bool) {
	s.t.Helper()
	for i, relay := range s.relays {
		if wrong := relay.Problems(idle); len(wrong) > 0 {
			s.t.Errorf("relay %d, idle %v:\n%s", i, idle, strings.Join(wrong, "\n"))
		}
	}
}

func (s *storm) check() {
	pass(10 * time.Second)
	s.look(true)
	before := s.calls.Load()
	pass(10 * time.Minute)
	if n := s.calls.Load() - before; n > int64(len(s.relays))*3700 {
		s.t.Errorf("ten idle minutes took %d calls of the database by %d relays", n, len(s.relays))
	}
	s.look(true)
	first := map[string][]string{}
	seen := map[string]bool{}
	for name, p := range s.to {
		for _, m := range p.first(s.t) {
			line := m.OrderingKey + " to " + name
			seen[string(m.Payload)] = true
			first[line] = append(first[line], string(m.Payload))
		}
		if !p.keeps && p.together > 1 {
			s.t.Errorf("%d messages of one key were under way at once", p.together)
		}
	}
	for payload, m := range s.sent {
		if !seen[payload] && !m.discarded {
			s.t.Errorf("%s never arrived: %+v", payload, *m)
		}
	}
	free := func(payload string) bool { return s.sent[payload].unordered || s.sent[payload].discarded }
	for _, line := range slices.Sorted(maps.Keys(s.order)) {
		got, want := slices.DeleteFunc(first[line], free), slices.DeleteFunc(s.order[line], free)
		if !slices.Equal(got, want) {
			at := 0
			for at < min(len(got), len(want)) && got[at] == want[at] {
				at++
			}
			s.t.Errorf("%s: after %d %v, want %v", line, at, got[at:min(at+10, len(got))], want[at:min(at+10, len(want))])
		}
	}
}

// A faulty backend fails some calls, before or after they had their effect.
type faulty struct {
	registry
	chance func(percent int) bool
}

type faultyQueue struct {
	outboxtable.Queue
	chance func(percent int) bool
}

func (f faulty) OutboxQueue() outboxtable.Queue {
	return faultyQueue{f.registry.OutboxQueue(), f.chance}
}

func (q faultyQueue) LastPosition(ctx context.Context) (int64, error) {
	return failing(q, func() (int64, error) { return q.Queue.LastPosition(ctx) })
}

func (q faultyQueue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	return failing(q, func() (outboxtable.Page, error) {
		return q.Queue.NextComplete(ctx, lanes, after, last, limit)
	})
}

var errFaulty = errors.New("the connection was lost")

func failing[T any](q faultyQueue, call func() (T, error)) (result T, err error) {
	if q.chance(20) {
		pass(3 * time.Millisecond)
	}
	if q.chance(2) {
		return result, errFaulty
	}
	done, err := call()
	if q.chance(2) {
		return result, errFaulty
	}
	return done, err
}

func (q faultyQueue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	return failing(q, func() (outboxtable.Leases, error) { return q.Queue.Lease(ctx, relay, release, d) })
}

func (q faultyQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	return failing(q, func() (outboxtable.Page, error) { return q.Queue.Next(ctx, lanes, after, limit) })
}

func (q faultyQueue) NextOf(ctx context.Context, lane outboxtable.Lane, key string, after int64, limit int) (outboxtable.Page, error) {
	return failing(q, func() (outboxtable.Page, error) { return q.Queue.NextOf(ctx, lane, key, after, limit) })
}

func (q faultyQueue) Wake(ctx context.Context, lanes []outboxtable.Lane) (outboxtable.Woken, error) {
	return failing(q, func() (outboxtable.Woken, error) { return q.Queue.Wake(ctx, lanes) })
}

func (q faultyQueue) Read(ctx context.Context, listed []*outboxtable.Row) ([]*outboxtable.Row, error) {
	return failing(q, func() ([]*outboxtable.Row, error) { return q.Queue.Read(ctx, listed) })
}

func (q faultyQueue) Settle(ctx context.Context, ss []outboxtable.Settled, keep bool) (int, error) {
	return failing(q, func() (int, error) { return q.Queue.Settle(ctx, ss, keep) })
}
