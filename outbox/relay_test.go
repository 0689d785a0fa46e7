package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A recorder is a publisher that remembers which messages arrived.
type recorder struct {
	answer func(m *yekbar.Message) error // a message with an error does not arrive; nil: all arrive
	lose   func() bool                   // the messages arrive, and the answer is an outage
	delay  func() time.Duration
	keeps  bool // the order of messages

	mu       sync.Mutex
	arrived  []*yekbar.Message
	calls    int
	together int // the most messages of one key in one call
}

func (r *recorder) KeepsOrder() bool            { return r.keeps }
func (r *recorder) MaxSize() int                { return 0 }
func (r *recorder) Close(context.Context) error { return nil }

func (r *recorder) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if r.delay != nil {
		select {
		case <-time.After(r.delay()):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls++
	keys := map[string]int{}
	partial := &broker.PublishError{Failed: map[int]error{}}
	failed := map[string]bool{}
	for i, m := range ms {
		if m.OrderingKey != "" {
			keys[m.OrderingKey]++
			r.together = max(r.together, keys[m.OrderingKey])
		}
		var err error
		if r.keeps && failed[m.OrderingKey] {
			err = errors.New("an earlier one failed")
		} else if r.answer != nil {
			err = r.answer(m)
		}
		if err != nil {
			partial.Failed[i] = err
			failed[m.OrderingKey] = true
			continue
		}
		r.arrived = append(r.arrived, m)
		partial.Confirmed = append(partial.Confirmed, i)
	}
	if r.lose != nil && r.lose() {
		return fmt.Errorf("%w: the answer was lost", broker.ErrOutage)
	}
	if len(partial.Failed) > 0 {
		return partial
	}
	return nil
}

func (r *recorder) payloads() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var ps []string
	for _, m := range r.arrived {
		ps = append(ps, string(m.Payload))
	}
	return ps
}

// first returns the messages that arrived, without repeats. A repeat must have
// the same ID.
func (r *recorder) first(t *testing.T) (ms []*yekbar.Message) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := map[string]string{}
	for _, m := range r.arrived {
		id, again := ids[string(m.Payload)]
		if !again {
			ids[string(m.Payload)] = m.ID
			ms = append(ms, m)
		} else if id != m.ID {
			t.Errorf("%s came with the IDs %s and %s", m.Payload, id, m.ID)
		}
	}
	return ms
}

// pass lets time pass.
func pass(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // the clock is testing/synctest's
}

// A lab is a store in memory with an outbox.
type lab struct {
	t     *testing.T
	store *memtest.Store
	box   *outbox.Outbox[*memstore.Tx]
}

func newLab(t *testing.T) *lab {
	s := memtest.New()
	box, err := outbox.New(s, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return &lab{t, s, box}
}

// add commits one message for each key. The payloads are 1, 2, …
func (l *lab) add(keys ...string) {
	l.t.Helper()
	tx := l.begin()
	for i, key := range keys {
		l.to(tx, key, fmt.Sprint(i+1))
	}
	l.commit(tx)
}

func (l *lab) begin() *memstore.Tx {
	l.t.Helper()
	tx, err := l.store.Begin(context.Background())
	if err != nil {
		l.t.Fatal(err)
	}
	return tx
}

func (l *lab) to(tx *memstore.Tx, key, payload string) {
	l.t.Helper()
	if err := l.box.Add(context.Background(), tx, &yekbar.Message{Topic: "orders.accepted", OrderingKey: key, Payload: []byte(payload)}); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) commit(tx *memstore.Tx) {
	l.t.Helper()
	if err := tx.Commit(context.Background()); err != nil {
		l.t.Fatal(err)
	}
}

// relay runs a relay until stop is called.
func (l *lab) relay(p broker.Publisher, c outbox.RelayConfig) (stop func()) {
	l.t.Helper()
	return l.relayOver(l.store, p, c)
}

// relayOver is relay with a wrapped store.
func (l *lab) relayOver(b outbox.Backend, p broker.Publisher, c outbox.RelayConfig) (stop func()) {
	l.t.Helper()
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	r, err := outbox.NewRelay(b, p, c)
	if err != nil {
		l.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx) }()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			l.t.Errorf("Run: %v", err)
		}
	}
}

// A queueStore is a store with another queue.
type queueStore struct {
	*memtest.Store
	queue outboxtable.Queue
}

func (s queueStore) OutboxQueue() outboxtable.Queue { return s.queue }

func (l *lab) storeWith(q outboxtable.Queue) queueStore { return queueStore{l.store, q} }

func (l *lab) stats() outboxtable.Stats {
	l.t.Helper()
	s, err := l.store.OutboxQueue().Stats(context.Background())
	if err != nil {
		l.t.Fatal(err)
	}
	return s
}

// drain waits until no message is left to publish.
func (l *lab) drain(longest time.Duration) {
	l.t.Helper()
	for end := time.Now().Add(longest); ; pass(10 * time.Millisecond) {
		if s := l.stats(); s.Waiting == 0 && s.Scheduled == 0 {
			return
		} else if time.Now().After(end) {
			l.t.Fatalf("after %v: %+v", longest, s)
		}
	}
}

func (l *lab) want(got []string, want ...string) {
	l.t.Helper()
	if !slices.Equal(got, want) {
		l.t.Errorf("arrived %v, want %v", got, want)
	}
}

func TestPublishesCommittedMessagesOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p := newLab(t), &recorder{}
		stop := l.relay(p, outbox.RelayConfig{})
		defer stop()
		open := l.begin()
		l.to(open, "k", "rolled back")
		if err := open.Rollback(); err != nil {
			t.Fatal(err)
		}
		l.add("k", "k", "k", "")
		l.drain(time.Minute)
		got := p.payloads()
		slices.Sort(got)
		l.want(got, "1", "2", "3", "4")
		if s := l.stats(); s.Relays != 1 {
			t.Errorf("%+v", s)
		}
	})
}

func TestLowerPositionThatCommitsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p := newLab(t), &recorder{}
		stop := l.relay(p, outbox.RelayConfig{})
		defer stop()
		late, gap := l.begin(), l.begin()
		l.to(late, "a", "late")
		l.to(gap, "a", "never")
		l.add("b")
		l.drain(time.Minute)
		l.want(p.payloads(), "1")
		if err := gap.Rollback(); err != nil {
			t.Fatal(err)
		}
		l.commit(late)
		l.drain(time.Minute)
		l.want(p.payloads(), "1", "late")
	})
}

func TestFailedHeadHoldsItsKeyAndNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := errors.New("refused")
		bad := 3
		p := &recorder{}
		p.answer = func(m *yekbar.Message) error {
			if string(m.Payload) == "2" && bad > 0 {
				bad--
				return refused
			}
			return nil
		}
		l := newLab(t)
		stop := l.relay(p, outbox.RelayConfig{Backoff: yekbar.Backoff{Min: 10 * time.Second, Max: 10 * time.Second}})
		defer stop()
		l.add("a", "a", "a", "b")
		pass(time.Second)
		got := p.payloads()
		slices.Sort(got)
		l.want(got, "1", "4")
		if s := l.stats(); s.HeldKeys != 1 {
			t.Errorf("%+v", s)
		}
		l.add("a") // another "1", behind
		l.drain(time.Minute)
		got = slices.DeleteFunc(p.payloads(), func(s string) bool { return s == "4" })
		l.want(got, "1", "2", "3", "1")
		if s := l.stats(); s.HeldKeys != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestDeadHead(t *testing.T) {
	for _, hold := range []bool{false, true} {
		t.Run(fmt.Sprintf("GoOn=%v", !hold), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &recorder{}
				fit := false
				p.answer = func(m *yekbar.Message) error {
					if string(m.Payload) == "2" && !fit {
						return broker.ErrTooLarge
					}
					return nil
				}
				l := newLab(t)
				stop := l.relay(p, outbox.RelayConfig{GoOn: !hold})
				defer stop()
				l.add("a", "a", "a")
				pass(5 * time.Second)
				want := []string{"1", "3"}
				if hold {
					want = want[:1]
				}
				l.want(p.payloads(), want...)
				if s := l.stats(); s.Dead != 1 {
					t.Fatalf("%+v", s)
				}
				queue := l.store.OutboxQueue()
				fit = true
				for row, err := range queue.Rows(t.Context(), outboxtable.Filter{State: outboxtable.Dead}) {
					if err != nil || row.Attempts != 1 || len(row.Errors) != 1 {
						t.Errorf("%+v, %v", row, err)
					}
					if err := queue.Retry(t.Context(), row.Position, storage.AnyVersion, yekbar.Actor{Name: "ada", Reason: "limit raised"}); err != nil {
						t.Fatal(err)
					}
				}
				l.drain(time.Minute)
				if hold {
					l.want(p.payloads(), "1", "2", "3")
				} else {
					l.want(p.payloads(), "1", "3", "2")
				}
			})
		})
	}
}

func TestOutageCountsNoAttemptAndHoldsUpNoOtherDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := true
		p, other := &recorder{}, &recorder{}
		p.answer = func(*yekbar.Message) error {
			if down {
				return broker.ErrOutage
			}
			return nil
		}
		l := newLab(t)
		stop := l.relay(p, outbox.RelayConfig{Batch: 2, MaxAttempts: 1, Routes: []outbox.Route{{"billing.*", other}}})
		defer stop()
		keys := make([]string, 300) // more than fit into memory
		for i := range keys {
			keys[i] = fmt.Sprint("k", i%60)
		}
		l.add(keys...)
		tx := l.begin()
		if err := l.box.Add(t.Context(), tx, &yekbar.Message{Topic: "billing.x", Payload: []byte("b")}); err != nil {
			t.Fatal(err)
		}
		l.commit(tx)
		pass(10 * time.Minute)
		l.want(other.payloads(), "b")
		if len(p.payloads()) != 0 || p.calls > 300 {
			t.Errorf("%d calls, arrived %v", p.calls, p.payloads())
		}
		down = false
		l.drain(time.Minute)
		if s := l.stats(); s.Dead != 0 {
			t.Errorf("%+v", s)
		}
		checkOrder(t, p, keys)
	})
}

// A connecting publisher keeps the order after its first call.
type connecting struct{ recorder }

func (c *connecting) KeepsOrder() bool { return len(c.payloads()) > 0 }

func TestPublisherLearnsThatItKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p := newLab(t), &connecting{}
		l.add("k", "k", "k")
		stop := l.relay(p, outbox.RelayConfig{})
		l.drain(time.Minute)
		stop()
		if p.together != 2 {
			t.Errorf("a call had up to %d messages of the key, want 2", p.together)
		}
	})
}

// checkOrder checks that all messages arrived that add(keys...) committed, and
// those of each key in order, apart from repeats.
func checkOrder(t *testing.T, p *recorder, keys []string) {
	t.Helper()
	want, got := map[string][]string{}, map[string][]string{}
	for i, key := range keys {
		want[key] = append(want[key], fmt.Sprint(i+1))
	}
	for _, m := range p.first(t) {
		got[m.OrderingKey] = append(got[m.OrderingKey], string(m.Payload))
	}
	for key, w := range want {
		g := got[key]
		if key == "" {
			slices.Sort(g)
			slices.Sort(w)
		}
		if !slices.Equal(g, w) {
			t.Errorf("key %q: %v, want %v", key, g, w)
		}
	}
}
