package coretest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func batch(ids ...string) []*yekbar.Message {
	ms := make([]*yekbar.Message, len(ids))
	for i, id := range ids {
		ms[i] = message(id)
	}
	return ms
}

// outcomes returns one word for each result.
func outcomes(rs []yekbar.BatchResult) []string {
	words := make([]string, len(rs))
	for i, r := range rs {
		switch {
		case r.Err == nil:
			words[i] = r.Outcome.String()
		case yekbar.IsPermanent(r.Err):
			words[i] = "permanent"
		case yekbar.CountsAsAttempt(r.Err):
			words[i] = "failed"
		default:
			words[i] = "again"
		}
	}
	return words
}

func expect(t *testing.T, f *fakeStore, got []yekbar.BatchResult, want ...string) {
	t.Helper()
	if !slices.Equal(outcomes(got), want) {
		t.Errorf("outcomes %q, want %q", outcomes(got), want)
		for i, r := range got {
			t.Logf("message %d: %v", i, r.Err)
		}
	}
	for effect, n := range f.effects {
		if n != 1 {
			t.Errorf("%q took effect %d times", effect, n)
		}
	}
	applied := 0
	for _, w := range want {
		if w == "applied" {
			applied++
		}
	}
	if len(f.effects) < applied {
		t.Errorf("%d messages applied, effects %v", applied, f.effects)
	}
}

func TestProcessBatchIsOneTransaction(t *testing.T) {
	f := newFakeStore()
	c := consumer(t, f, add, yekbar.Config{})
	expect(t, f, c.ProcessBatch(t.Context(), batch("3", "1", "2")), "applied", "applied", "applied")
	if want := [][]string{{"1", "2", "3"}}; !reflect.DeepEqual(f.calls, want) {
		t.Errorf("attempts %v, want one with sorted claims", f.calls)
	}
	expect(t, f, c.ProcessBatch(t.Context(), batch("4", "2", "3")), "applied", "duplicate", "duplicate")
	expect(t, f, c.ProcessBatch(t.Context(), batch("1", "2", "3")), "duplicate", "duplicate", "duplicate")
	expect(t, f, c.ProcessBatch(t.Context(), nil))
}

func TestARepeatAndAConflictWithinABatch(t *testing.T) {
	f := newFakeStore()
	c := consumer(t, f, add, yekbar.Config{})
	ms := batch("1", "2", "1", "", "1")
	ms[4].Payload = []byte("other")
	expect(t, f, c.ProcessBatch(t.Context(), ms), "applied", "applied", "duplicate", "permanent", "permanent")
}

// If a message fails before it has changed anything, the others of the batch
// are not repeated.
func TestABatchLivesOnWithoutAFailingMessage(t *testing.T) {
	store := memtest.New()
	calls := map[string]int{}
	c, err := yekbar.NewConsumer("batch", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		calls[m.ID]++
		if m.ID == "3" {
			return errors.New("bad message")
		}
		return tx.Insert(m.ID, nil)
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	ms := batch("1", "2", "3", "4", "5")
	got := outcomes(c.ProcessBatch(t.Context(), ms))
	if want := []string{"applied", "applied", "failed", "applied", "applied"}; !slices.Equal(got, want) {
		t.Errorf("outcomes %q, want %q", got, want)
	}
	for id, n := range calls {
		if n != 1 {
			t.Errorf("message %s was handled %d times", id, n)
		}
	}
	if got := outcomes(c.ProcessBatch(t.Context(), ms)); !slices.Equal(got, []string{"duplicate", "duplicate", "failed", "duplicate", "duplicate"}) {
		t.Errorf("delivered again, the outcomes are %q", got)
	}
}

func TestOneFailingMessageCostsItsNeighboursNothing(t *testing.T) {
	for name, fails := range map[string]func() error{
		"error":     func() error { return errors.New("bad message") },
		"permanent": func() error { return yekbar.Permanent(errors.New("bad message")) },
		"panic":     func() error { panic("bad message") },
		"no column": func() error { return yekbar.ErrEnvironment },
	} {
		for _, at := range []int{0, 3, 6} {
			t.Run(fmt.Sprint(name, " at ", at), func(t *testing.T) {
				f := newFakeStore()
				calls := map[string]int{}
				c := consumer(t, f, func(_ context.Context, tx *fakeTx, m *yekbar.Message) error {
					calls[m.ID]++
					tx.Add(m.ID)
					if m.ID == strconv.Itoa(at) {
						return fails()
					}
					return nil
				}, yekbar.Config{})
				want := slices.Repeat([]string{"applied"}, 7)
				want[at] = map[string]string{"permanent": "permanent", "no column": "again"}[name]
				if want[at] == "" {
					want[at] = "failed"
				}
				expect(t, f, c.ProcessBatch(t.Context(), batch("0", "1", "2", "3", "4", "5", "6")), want...)
				if len(f.calls) != 3 || calls[strconv.Itoa(at)] != 2 {
					t.Errorf("attempts %v, handler calls %v", f.calls, calls)
				}
			})
		}
	}
}

func TestAFailureAtCommitIsFoundByHalving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.atCommit = func(_ int, claims []yekbar.Claim) (error, bool) {
			for _, c := range claims {
				if c.MessageID == "5" {
					return errors.New("deferred constraint"), false
				}
			}
			return nil, true
		}
		expect(t, f, consumer(t, f, add, yekbar.Config{}).ProcessBatch(t.Context(), batch("1", "2", "3", "4", "5", "6", "7", "8")),
			"applied", "applied", "applied", "applied", "failed", "applied", "applied", "applied")
	})
}

func TestDeadlocksHalveTheBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.atCommit = func(_ int, claims []yekbar.Claim) (error, bool) {
			if len(claims) > 2 {
				return yekbar.ErrTransient, false
			}
			return nil, true
		}
		expect(t, f, consumer(t, f, add, yekbar.Config{}).ProcessBatch(t.Context(), batch("1", "2", "3", "4", "5", "6", "7", "8")), slices.Repeat([]string{"applied"}, 8)...)
		if len(f.calls) != 8 { // the whole batch once more, alone
			t.Errorf("attempts %v", f.calls)
		}
	})
}

// If two batches deadlock whenever they run at the same time, they run one
// after the other and are not divided.
func TestBatchesThatCollideTakeTurns(t *testing.T) {
	store := &deadlockingStore{Store: memtest.New()}
	c, err := yekbar.NewConsumer("batch", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		return tx.Insert(m.ID, nil)
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	const clients, batches, size = 8, 50, 10
	var all sync.WaitGroup
	for client := range clients {
		all.Go(func() {
			for n := range batches {
				ids := make([]string, size)
				for i := range ids {
					ids[i] = fmt.Sprint(client, "-", n, "-", i)
				}
				if got := outcomes(c.ProcessBatch(t.Context(), batch(ids...))); !slices.Equal(got, slices.Repeat([]string{"applied"}, size)) {
					t.Errorf("outcomes %q", got)
				}
			}
		})
	}
	all.Wait()
	if store.smallest.Load() < size {
		t.Errorf("a batch was cut down to %d messages", store.smallest.Load())
	}
	if n := store.collisions.Load(); n > clients*batches/4 {
		t.Errorf("%d collisions of %d batches", n, clients*batches)
	}
}

// Two handlers never return: one in a batch that runs beside others, one in a batch
// that runs alone. Other batches are still processed.
func TestAStuckBatchDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &deadlockingStore{Store: memtest.New()}
		release := make(chan struct{})
		c, err := yekbar.NewConsumer("batch", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			if strings.HasPrefix(m.ID, "stuck") {
				store.busy.Unlock() // the database's lock is not what is tested
				<-release
				store.busy.Lock()
			}
			return tx.Insert(m.ID, nil)
		}, yekbar.Config{Timeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		go c.ProcessBatch(t.Context(), batch("stuck-1", "a"))
		synctest.Wait()
		store.busy.Lock()
		go c.ProcessBatch(t.Context(), batch("stuck-2", "b")) // collides, and then runs alone
		synctest.Wait()
		store.busy.Unlock()
		<-time.After(5 * time.Second)
		done := make(chan []yekbar.BatchResult, 1)
		go func() { done <- c.ProcessBatch(t.Context(), batch("c", "d")) }()
		select {
		case got := <-done:
			if words := outcomes(got); !slices.Equal(words, []string{"applied", "applied"}) {
				t.Errorf("outcomes %q", words)
			}
		case <-time.After(time.Minute):
			t.Error("it waits for handlers that never end")
		}
		close(release)
		synctest.Wait()
	})
}

// A deadlockingStore lets one transaction at a time run. All others end in a
// deadlock.
type deadlockingStore struct {
	*memtest.Store
	busy       sync.Mutex
	collisions atomic.Int64
	smallest   smallest
}

type smallest struct{ atomic.Int64 } // 0: none yet

func (s *smallest) note(n int) {
	for was := s.Load(); (was == 0 || int64(n) < was) && !s.CompareAndSwap(was, int64(n)); was = s.Load() {
	}
}

func (s *deadlockingStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	s.smallest.note(len(cs))
	if !s.busy.TryLock() {
		s.collisions.Add(1)
		return nil, fmt.Errorf("%w: deadlock", yekbar.ErrTransient)
	}
	defer s.busy.Unlock()
	return s.Store.Attempt(ctx, cs, func(ctx context.Context, tx *memstore.Tx, fresh []int) error {
		runtime.Gosched()
		return fn(ctx, tx, fresh)
	})
}

func TestAnOutageIsNotAnsweredWithMoreAttempts(t *testing.T) {
	for name, err := range map[string]error{"outage": yekbar.ErrUnavailable, "unknown COMMIT": yekbar.ErrCommitUnknown} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeStore()
				f.atCommit = func(int, []yekbar.Claim) (error, bool) { return err, false }
				expect(t, f, consumer(t, f, add, yekbar.Config{}).ProcessBatch(t.Context(), batch("1", "2", "3")), "again", "again", "again")
				if len(f.calls) != 5 {
					t.Errorf("attempts %v", f.calls)
				}
			})
		})
	}
}

func TestAnUnknownCommitOfABatchIsAnsweredByTheClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.atCommit = func(call int, _ []yekbar.Claim) (error, bool) {
			if call == 0 {
				return yekbar.ErrCommitUnknown, true
			}
			return nil, true
		}
		expect(t, f, consumer(t, f, add, yekbar.Config{}).ProcessBatch(t.Context(), batch("1", "2")), "duplicate", "duplicate")
		if f.effects["1"] != 1 || f.effects["2"] != 1 {
			t.Errorf("effects %v", f.effects)
		}
	})
}

func TestASlowMessageOfABatchIsBlamedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		c := consumer(t, f, func(ctx context.Context, tx *fakeTx, m *yekbar.Message) error {
			if m.ID == "2" {
				<-ctx.Done()
				return fmt.Errorf("%w: closed: %w", yekbar.ErrUnavailable, ctx.Err())
			}
			tx.Add(m.ID)
			return nil
		}, yekbar.Config{Timeout: time.Second})
		expect(t, f, c.ProcessBatch(t.Context(), batch("1", "2", "3")), "applied", "failed", "applied")
	})
}

func TestBatchHandler(t *testing.T) {
	f := newFakeStore()
	var seen [][]string
	wrong := -1
	c, err := yekbar.NewBatchConsumer("inventory", f, func(_ context.Context, tx *fakeTx, ms []*yekbar.Message) error {
		var ids []string
		for i, m := range ms {
			ids = append(ids, m.OrderingKey+m.ID)
			tx.Add(m.ID)
			if m.ID == "bad" {
				return &yekbar.BatchError{Index: i + 1 + wrong, Err: yekbar.Permanent(errors.New("bad"))}
			}
		}
		seen = append(seen, ids)
		return nil
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	ms := batch("9", "bad", "1", "5", "0")
	for i, key := range []string{"b", "a", "b", "a", "a"} {
		ms[i].OrderingKey = key
	}
	expect(t, f, c.ProcessBatch(t.Context(), ms), "applied", "permanent", "applied", "applied", "applied")
	if want := [][]string{{"a5", "a0", "b9", "b1"}}; !reflect.DeepEqual(seen, want) {
		t.Errorf("the handler saw %v, want %v: by key, then by arrival", seen, want)
	}
	wrong = 100
	ms = batch("11", "bad", "12")
	expect(t, f, c.ProcessBatch(t.Context(), ms), "applied", "failed", "applied")
	if r := c.ProcessBatch(t.Context(), batch("bad")); r[0].Err == nil || !strings.Contains(r[0].Err.Error(), "blames") {
		t.Errorf("a blame out of range: %v", r[0].Err)
	}
}

func TestAnEscapedBoundaryOfABatchSparesOldClaims(t *testing.T) {
	f := newFakeStore()
	c := consumer(t, f, add, yekbar.Config{})
	expect(t, f, c.ProcessBatch(t.Context(), batch("1")), "applied")
	f.atCommit = func(int, []yekbar.Claim) (error, bool) { return &yekbar.BoundaryError{Escaped: true}, true }
	c.ProcessBatch(t.Context(), batch("1", "2"))
	if len(f.held) != 1 || f.held[0].MessageID != "2" {
		t.Errorf("held %+v", f.held)
	}
}

func TestBatchesWithTheSameMessagesAtTheSameMoment(t *testing.T) {
	f := newFakeStore()
	c := consumer(t, f, add, yekbar.Config{ClaimWait: time.Minute})
	ids := make([]string, 50)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			mine := slices.Clone(ids)
			slices.Reverse(mine)
			for _, r := range c.ProcessBatch(t.Context(), batch(mine...)) {
				if r.Err != nil {
					t.Error(r.Err)
				}
			}
			slices.Reverse(mine)
			for _, r := range c.ProcessBatch(t.Context(), batch(mine...)) {
				if r.Err != nil {
					t.Error(r.Err)
				}
			}
		})
	}
	all.Wait()
	for _, id := range ids {
		if f.effects[id] != 1 {
			t.Errorf("message %s took effect %d times", id, f.effects[id])
		}
	}
}

// storeWithoutUndo is a memstore whose sessions are no UndoSession.
type storeWithoutUndo struct{ *memtest.Store }

func (s storeWithoutUndo) Bind(tx *memstore.Tx) (yekbar.Session, error) {
	session, err := storage.Bind(s.Store, tx)
	return struct{ storage.Session }{session}, err
}

// note appends the message's ID to the log of its ordering key.
func note(tx *memstore.Tx, m *yekbar.Message) error {
	log, _ := tx.Get(m.OrderingKey)
	return tx.Put(m.OrderingKey, append(log, m.ID+" "...))
}

// The messages of a key take effect in their order and once, whichever of them
// fail, and however often.
func TestProcessInOrder(t *testing.T) {
	for _, kind := range []string{"handler", "batch handler"} {
		for _, canUndo := range []bool{true, false} {
			for seed := range uint64(60) {
				if seed > 0 && testing.Short() && testrun.Race() {
					break // the race detector is too slow for more seeds
				}
				t.Run(fmt.Sprint(kind, ", undo ", canUndo, ", seed ", seed), func(t *testing.T) {
					inOrder(t, kind, canUndo, rand.New(rand.NewPCG(seed, 1)))
				})
			}
		}
	}
}

func inOrder(t *testing.T, kind string, canUndo bool, random *rand.Rand) {
	memory := memtest.New()
	var store yekbar.Store[*memstore.Tx] = memory
	if !canUndo {
		store = storeWithoutUndo{memory}
	}
	fails := map[string]int{}
	one := func(tx *memstore.Tx, m *yekbar.Message) error {
		if fails[m.ID] > 0 {
			fails[m.ID]--
			if random.IntN(2) == 0 {
				return errors.Join(errors.New("later than it wrote"), note(tx, m))
			}
			return errors.New("at once")
		}
		return note(tx, m)
	}
	consumer, err := yekbar.NewConsumer("order", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error { return one(tx, m) }, yekbar.Config{})
	if kind == "batch handler" {
		consumer, err = yekbar.NewBatchConsumer("order", store, func(_ context.Context, tx *memstore.Tx, ms []*yekbar.Message) error {
			for i, m := range ms {
				if err := one(tx, m); err != nil {
					return &yekbar.BatchError{Index: i, Err: err}
				}
			}
			return nil
		}, yekbar.Config{})
	}
	if err != nil {
		t.Fatal(err)
	}
	var pending []*yekbar.Message
	want := map[string]string{}
	for i := range 30 {
		m := &yekbar.Message{ID: fmt.Sprint(random.IntN(1000), "-", i), OrderingKey: string(rune('a' + random.IntN(4)))}
		if random.IntN(4) == 0 {
			fails[m.ID] = 1 + random.IntN(3)
		}
		pending = append(pending, m)
		want[m.OrderingKey] += m.ID + " "
		if random.IntN(8) == 0 {
			pending = append(pending, m) // a repeat
		}
	}
	for round := 0; len(pending) > 0; round++ {
		if round > 200 {
			t.Fatalf("%d messages are never done", len(pending))
		}
		var left []*yekbar.Message
		for i, r := range consumer.ProcessInOrder(t.Context(), pending) {
			if r.Err != nil {
				left = append(left, pending[i])
			}
		}
		pending = left
	}
	err = memory.InTx(t.Context(), func(_ context.Context, tx *memstore.Tx) error {
		for key, ids := range want {
			if got, _ := tx.Get(key); string(got) != ids {
				t.Errorf("key %s: took effect as %s, came as %s", key, strings.TrimSpace(string(got)), strings.TrimSpace(ids))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
