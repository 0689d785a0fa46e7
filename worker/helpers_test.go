package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The helpers in this file are used by several test files. lab_test.go has the
// broker, the database and the worker processes of most tests.

// A guarantee is something that the worker promises, with a test of it. The test
// returns nil if the promise was kept.
//
// Each test has a twin: the same test with one thing wrong, which must fail.
// That shows that the test notices a broken promise. If twin is true, the test
// makes that one thing wrong.
type guarantee struct {
	name string
	test func(t *testing.T, twin bool) error
}

// prove runs each test and its twin, on a clock that jumps ahead while all
// goroutines wait (see testing/synctest).
func prove(t *testing.T, gs []guarantee) {
	for _, g := range gs {
		t.Run(g.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if err := g.test(t, false); err != nil {
					t.Error(err)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				if g.test(t, true) == nil {
					t.Error("the twin passes, so this test can't fail")
				}
			})
		})
	}
}

// sleep lets d pass on the test's clock. The workers run meanwhile.
func sleep(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // the clock is testing/synctest's
}

// runFor lets the workers run for d, and then until every goroutine waits.
func runFor(d time.Duration) {
	sleep(d)
	synctest.Wait()
}

// runUntil lets the workers run in steps until happened returns true. It fails the test after an
// hour. Without that limit, the virtual clock would run on for ever.
func runUntil(t *testing.T, step time.Duration, event string, happened func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Hour); !happened(); runFor(step) {
		if time.Now().After(end) {
			t.Fatalf("waited an hour in vain for %s", event)
		}
	}
}

// topic is the topic of all messages.
const topic = "orders"

// operator is the person who replays, forgets or discards messages in the tests.
var operator = yekbar.Actor{Name: "ada", Reason: "corrected"}

// messages returns n messages with the IDs m-1, m-2, …
func messages(n int) []*yekbar.Message {
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", i+1)}
	}
	return ms
}

// keyMessages returns n messages of one ordering key. Those of key A have the
// IDs, …
func keyMessages(key string, n int) (ms []*yekbar.Message) {
	for i := range n {
		ms = append(ms, &yekbar.Message{ID: fmt.Sprintf("%s-%d", key, i+1), OrderingKey: key})
	}
	return ms
}

// withoutID returns a message without an ID.
func withoutID(payload string) *yekbar.Message { return &yekbar.Message{Payload: []byte(payload)} }

// interleave returns the first message of each list, then the second of each,
// and so on.
func interleave(lists ...[]*yekbar.Message) (all []*yekbar.Message) {
	for i := range lists[0] {
		for _, ms := range lists {
			all = append(all, ms[i])
		}
	}
	return all
}

// ids returns the IDs of messages.
func ids(ms []*yekbar.Message) (all []string) {
	for _, m := range ms {
		all = append(all, m.ID)
	}
	return all
}

// newBroker returns a broker in memory that can do what most brokers can, with
// messages to deliver.
func newBroker(t *testing.T, ms ...*yekbar.Message) *membroker.Broker {
	t.Helper()
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	publish(t, b, ms...)
	return b
}

// publish publishes messages to topic, unless they name another one.
func publish(t *testing.T, b *membroker.Broker, ms ...*yekbar.Message) {
	t.Helper()
	for _, m := range ms {
		if m.Topic == "" {
			m.Topic = topic
		}
	}
	if err := b.Publisher().Publish(t.Context(), ms); err != nil {
		t.Fatal(err)
	}
}

// withKeyAffinity makes a broker give all messages of one ordering key to one
// process. Without SingleProcess, the worker keeps the order of keys only then.
func withKeyAffinity(c *broker.Capabilities) { c.KeyAffinity = true }

// doNothing is a handler that succeeds and changes nothing.
func doNothing(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }

// untilCancelled is a handler that runs until its context ends.
func untilCancelled(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
	<-ctx.Done()
	return ctx.Err()
}

// missingTable returns the error that a handler gets if the database lacks a
// table.
func missingTable(table string) error {
	return fmt.Errorf("%w: no table %s", yekbar.ErrEnvironment, table)
}

// failureLimit returns a Config.FailureLimit: the default, or for a twin none.
func failureLimit(twin bool) int {
	if twin {
		return -1
	}
	return 0
}

// A callLog has the messages that a handler has applied, in order. The handler
// adds them. Unlike lab.keyLog, it keeps those whose transaction is rolled back.
type callLog struct {
	mu    sync.Mutex
	byKey map[string][]string
	all   []string
}

func (l *callLog) add(m *yekbar.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKey == nil {
		l.byKey = map[string][]string{}
	}
	l.byKey[m.OrderingKey] = append(l.byKey[m.OrderingKey], m.ID)
	l.all = append(l.all, m.ID)
}

// ofKey returns the message IDs of one ordering key, with spaces between them.
func (l *callLog) ofKey(key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.byKey[key], " ")
}

func (l *callLog) total() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.all)
}

// checkOrder returns an error unless the n messages of an ordering key were
// handled once each, in their order.
func checkOrder(l *callLog, key string, n int) error {
	if want := strings.Join(ids(keyMessages(key, n)), " "); l.ofKey(key) != want {
		return fmt.Errorf("the messages of key %s were handled as %q, want %q", key, l.ofKey(key), want)
	}
	return nil
}

// startWorker starts a worker. stop ends it and returns the result of Run.
func startWorker(t *testing.T, src broker.Source, p worker.Processor, c worker.Config) (w *worker.Worker, stop func() error) {
	t.Helper()
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	w, err := worker.New(src, p, c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	return w, func() error {
		cancel()
		return <-ended
	}
}

// logTo returns a logger that writes text to b.
func logTo(b *strings.Builder) *slog.Logger { return slog.New(slog.NewTextHandler(b, nil)) }

// A heldList is a list of parked and dead messages that failure messages can
// show.
type heldList []*yekbar.HeldMessage

func (l heldList) String() string {
	if len(l) == 0 {
		return "no messages"
	}
	var all []string
	for _, h := range l {
		all = append(all, fmt.Sprintf("%s (%s, %s, %d attempts)", h.MessageID, h.State, h.Reason, h.Attempts))
	}
	return strings.Join(all, ", ")
}

// heldMessages returns the parked and dead messages of a store, oldest first.
func heldMessages(t *testing.T, s storage.Backend) (all heldList) {
	t.Helper()
	for h, err := range s.Held(t.Context(), yekbar.HeldFilter{}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, h)
	}
	slices.Reverse(all)
	return all
}

// claimByClaim is the trail.Reader of a store that overrides Claim. It reads each claim with that
// method, so a worker that reads many claims at once meets the same faults.
type claimByClaim struct {
	trail.Reader
	store storage.Backend
}

func (r claimByClaim) Claims(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	found := map[trail.ClaimKey]trail.Claim{}
	for _, key := range keys {
		claim, err := r.store.Claim(ctx, key.Consumer, key.Key)
		if errors.Is(err, yekbar.ErrNoClaim) {
			continue
		}
		if err != nil {
			return nil, err
		}
		found[key] = trail.Claim{State: claim.State, Ignored: messageids.IsIgnored(claim.Result)}
	}
	return found, nil
}

func (r claimByClaim) ClaimsOnBeat(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	return r.Claims(ctx, keys)
}

// failingHold is a store whose Hold returns an error while one is set.
type failingHold struct {
	*memtest.Store
	mu  sync.Mutex
	err error
}

func (s *failingHold) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	s.mu.Lock()
	err := s.err
	s.mu.Unlock()
	if err != nil {
		return false, err
	}
	return s.Store.Hold(ctx, h, version)
}

func (s *failingHold) setError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}
