package worker_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// An askingStore asks for the next claim before each COMMIT, which takes a millisecond. It is
// for workers with one handler at a time.
type askingStore struct {
	*memtest.Store
	refuse  string   // the message whose first COMMIT fails
	commits []string // such as "m-1>m-2", if the next claim was that of m-2
}

func (s *askingStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	return s.Store.Attempt(ctx, claims, func(txCtx context.Context, tx *memstore.Tx, fresh []int) error {
		if err := fn(txCtx, tx, fresh); err != nil {
			return err
		}
		sleep(time.Millisecond)
		id := claims[0].MessageID
		if next, ok := storage.NextClaim(txCtx, claims[0]); ok {
			s.commits = append(s.commits, id+">"+next.MessageID)
		} else {
			s.commits = append(s.commits, id)
		}
		sleep(time.Millisecond)
		if id == s.refuse {
			s.refuse = ""
			return errors.New("a deferred constraint is violated")
		}
		return nil
	})
}

func (s *askingStore) consumer(t *testing.T, name string, h yekbar.Handler[*memstore.Tx]) *yekbar.Consumer[*memstore.Tx] {
	c, err := yekbar.NewConsumer(name, s, h, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestNextClaimNamesTheMessageThatRunsNext(t *testing.T) {
	large := messages(3)
	large[1].Payload = make([]byte, 100<<10)
	for name, c := range map[string]struct {
		ms     []*yekbar.Message
		config worker.Config
		refuse string
		want   string
	}{
		"a backlog":           {ms: messages(4), want: "m-1>m-2 m-2>m-3 m-3>m-4 m-4"},
		"a COMMIT that fails": {ms: messages(3), refuse: "m-1", want: "m-1>m-2 m-2>m-3 m-3 m-1"},
		"a key waits for its COMMIT": {
			ms: append(keyMessages("A", 2), keyMessages("B", 1)...), config: worker.Config{Order: worker.ByKey, SingleProcess: true},
			refuse: "A-1", want: "A-1>B-1 B-1 A-1 A-2",
		},
		"a line":                    {ms: keyMessages("A", 3), want: "A-1>A-2 A-2>A-3 A-3"},
		"a line whose COMMIT fails": {ms: keyMessages("A", 3), refuse: "A-1", want: "A-1>A-2 A-1 A-2>A-3 A-3"},
		"batches":                   {ms: messages(4), config: worker.Config{Batch: 2}, want: "m-1 m-3"},
		"a large message":           {ms: large, want: "m-1 m-2>m-3 m-3"},
		"a message without an ID":   {ms: slices.Insert(messages(2), 1, withoutID("x")), want: "m-1 m-2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, s := newBroker(t, c.ms...), &askingStore{Store: memtest.New(), refuse: c.refuse}
				c.config.Concurrency, c.config.Prefetch = 1, 10
				_, stop := startWorker(t, b.Source(topic), s.consumer(t, "inventory", doNothing), c.config)
				runFor(time.Minute)
				if err := stop(); err != nil {
					t.Error(err)
				}
				if got := strings.Join(s.commits, " "); got != c.want || b.Counts(topic).Acked != len(c.ms) {
					t.Errorf("the commits are %q, want %q; the broker's counts are %+v", got, c.want, b.Counts(topic))
				}
			})
		})
	}
}

// A handler may call another consumer, whose transaction must not claim the worker's messages.
func TestNextClaimIsOnlyForTheWorkersOwnTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, other := &askingStore{Store: memtest.New()}, &askingStore{Store: memtest.New()}
		audit := other.consumer(t, "audit", doNothing)
		_, stop := startWorker(t, newBroker(t, messages(2)...).Source(topic), s.consumer(t, "inventory", func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			_, err := audit.Process(ctx, m)
			return err
		}), worker.Config{Concurrency: 1})
		runFor(time.Second)
		if err := stop(); err != nil || !slices.Equal(other.commits, []string{"m-1", "m-2"}) {
			t.Errorf("the other consumer's commits are %q: %v", other.commits, err)
		}
	})
}

func TestAMessageThatWasClaimedAheadIsGivenBackAtTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, s := newBroker(t, messages(2)...), &askingStore{Store: memtest.New()}
		_, stop := startWorker(t, b.Source(topic), s.consumer(t, "inventory", doNothing), worker.Config{Concurrency: 1})
		runFor(1500 * time.Microsecond)
		if err := stop(); err != nil {
			t.Error(err)
		}
		if c := b.Counts(topic); !slices.Equal(s.commits, []string{"m-1>m-2"}) || c.Acked != 1 || c.Held != 0 {
			t.Errorf("the commits are %q, and the broker's counts are %+v", s.commits, c)
		}
	})
}

// Claiming ahead saves one trip of three. Under overload, the next delivery is always about to be
// overdue. With few keys, all messages are parked before they run.
func TestClaimingAheadGoesOnUnderOverload(t *testing.T) {
	testrun.Large(t)
	const best = sessionRate * 3 / 2

	wantRate := func(t *testing.T, offer func(rate int, d time.Duration) int) {
		offer(2*best, 2*time.Second)
		if got := offer(2*best, 2*time.Second); got < best*9/10 {
			t.Errorf("%d messages were applied in a second, want nearly %d", got, best)
		}
	}

	for name, keys := range map[string]int{"without keys": 0, "with keys": 50} {
		t.Run("a sender that gives up/"+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := startOverloaded(t, keys, 20)
				o.store.ahead.on.Store(true)
				wantRate(t, func(rate int, d time.Duration) int { return o.offer(rate, 1, d) })
				o.wantAllDone()
			})
		})
	}

	t.Run("a window", func(t *testing.T) {
		forEachOrder(t, func(t *testing.T, keyOf func(int) string) {
			s := newSession(t, 900, keyOf).start()
			s.store.ahead.on.Store(true)
			wantRate(t, s.offer)
			s.wantAllApplied()
		})
	})
}
