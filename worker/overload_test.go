package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The tests of this file offer more than a consumer can do, from a sender that gives up. They run
// in virtual time, so their rates don't depend on the machine.

const (
	oneTrip   = 15 * time.Millisecond
	smallPool = 4

	// bestRate is how many messages a second three connections apply, with three trips for each.
	// The fourth connection is left for parking.
	bestRate = int(time.Second / oneTrip)
)

// A distantStore has four connections, and each call takes as many round trips as in PostgreSQL.
type distantStore struct {
	*pooledStore
	ahead *claimsAhead
}

func newDistantStore(connections int) distantStore {
	return distantStore{newPooledStore(connections, false), &claimsAhead{sent: map[string]bool{}}}
}

// claimsAhead saves the trip of a claim that went with the previous COMMIT, if it is switched on.
// As in pgxstore, a claim whose message doesn't come switches it off for a second.
type claimsAhead struct {
	on atomic.Bool

	mu        sync.Mutex
	sent      map[string]bool
	restUntil time.Time
}

func (a *claimsAhead) commit(ctx context.Context, committing yekbar.Claim) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().Before(a.restUntil) {
		return
	}

	next, ok := storage.NextClaim(ctx, committing)
	if !ok || next.FromParked != committing.FromParked {
		return
	}
	a.sent[next.MessageID] = true
	time.AfterFunc(oneTrip+20*time.Millisecond, func() {
		if a.take(next) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.restUntil = time.Now().Add(time.Second)
		}
	})
}

func (a *claimsAhead) take(claim yekbar.Claim) (wasSent bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	wasSent = a.sent[claim.MessageID]
	delete(a.sent, claim.MessageID)
	return wasSent
}

func (s distantStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) (claimed []yekbar.Claimed, err error) {
	trips := 2
	if s.ahead.on.Load() {
		trips = 1
		if s.ahead.take(cs[0]) {
			trips = 0
		}
		fn = s.withCommitTrip(cs[0], fn)
	}

	err = s.withTrips(ctx, trips, func() error {
		claimed, err = s.Store.Attempt(handlertx.Connected(ctx), cs, fn)
		return err
	})
	return claimed, err
}

func (s distantStore) withCommitTrip(claim yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) func(context.Context, *memstore.Tx, []int) error {
	return func(ctx context.Context, tx *memstore.Tx, fresh []int) error {
		if err := fn(ctx, tx, fresh); err != nil {
			return err
		}
		s.ahead.commit(ctx, claim)
		<-time.After(oneTrip)
		return nil
	}
}

func (s distantStore) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (held bool, err error) {
	err = s.withTrips(ctx, 3, func() error {
		held, err = s.Store.Hold(ctx, h, version)
		return err
	})
	return held, err
}

func (s distantStore) ParkAll(ctx context.Context, hs []*yekbar.HeldMessage, wait time.Duration) (claimed []yekbar.Claimed, err error) {
	err = s.withTrips(ctx, 5, func() error {
		claimed, err = s.Store.ParkAll(ctx, hs, wait)
		return err
	})
	return claimed, err
}

func (s distantStore) EndStandIn(ctx context.Context, standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) error {
	return s.withTrips(ctx, 8, func() error { return s.Store.EndStandIn(ctx, standInID, own, conflict) })
}

func (s distantStore) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) (due []*yekbar.HeldMessage, err error) {
	err = s.withTrips(ctx, 1, func() error {
		due, err = s.Store.TakeDue(ctx, consumer, limit, lease)
		return err
	})
	return due, err
}

func (s distantStore) Start(ctx context.Context, consumer, id string, lasts time.Duration) (earlier storage.Attempts, err error) {
	err = s.withTrips(ctx, 1, func() error {
		earlier, err = s.Store.Start(ctx, consumer, id, lasts)
		return err
	})
	return earlier, err
}

func (s distantStore) withTrips(ctx context.Context, trips int, use func() error) error {
	return s.withConnection(ctx, func() error {
		<-time.After(time.Duration(trips) * oneTrip)
		return use()
	})
}

// An overloaded consumer counts the messages of each key, and notes those that come out of order.
type overloaded struct {
	t      *testing.T
	store  distantStore
	source *push.Source
	worker *worker.Worker
	keys   int // 0: the messages have no order

	lockedUntil atomic.Pointer[time.Time] // handlers wait for a lock until then

	sent    int
	calls   sync.WaitGroup
	refused atomic.Int64
}

func startOverloaded(t *testing.T, keys, connections int) *overloaded {
	quiet := slog.New(slog.DiscardHandler)
	o := &overloaded{t: t, store: newDistantStore(connections), keys: keys}
	o.lockedUntil.Store(new(time.Time))

	o.source = must.Get(push.New(push.Config{
		Subscription: "events", MaxAttempts: 1, Lease: 12 * time.Second, Order: broker.PerKey, KeyAffinity: true, Logger: quiet,
	}))
	consumer := must.Get(yekbar.NewConsumer("billing", o.store, o.handle, yekbar.Config{Logger: quiet}))
	o.worker = must.Get(worker.New(o.source, consumer, quietWorker))
	runUntilTheEnd(t, o.worker)
	<-time.After(5 * time.Second) // handlers wait after the start
	return o
}

func (o *overloaded) handle(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	<-time.After(oneTrip + max(0, time.Until(*o.lockedUntil.Load())))

	if m.OrderingKey != "" {
		last, _ := tx.Get(m.OrderingKey)
		previous, _ := strconv.Atoi(string(last))
		if want := max(0, must.Get(strconv.Atoi(m.ID))-o.keys); previous != want {
			o.t.Errorf("message %s follows message %d of its key, want %d", m.ID, previous, want)
		}
		must.Succeed(o.t, tx.Put(m.OrderingKey, []byte(m.ID)))
	}
	return nil
}

// offer sends so many new messages a second, each in as many copies. It returns how many were
// applied in a second.
func (o *overloaded) offer(rate, copies int, d time.Duration) (appliedRate int) {
	before := o.worker.Stats().Applied
	seconds := int(d.Seconds())

	for range rate * seconds {
		o.sent++
		m := &yekbar.Message{ID: strconv.Itoa(o.sent)}
		if o.keys > 0 {
			m.OrderingKey = fmt.Sprint("key-", o.sent%o.keys)
		}

		for range copies {
			o.calls.Go(func() {
				if o.source.Handle(o.t.Context(), push.Item{Message: m, Attempt: 1}) != nil {
					o.refused.Add(1)
				}
			})
		}
		<-time.After(time.Second / time.Duration(rate))
	}
	return int(o.worker.Stats().Applied-before) / seconds
}

// wantAllDone checks that all messages were accepted, and are applied at nearly the best rate.
func (o *overloaded) wantAllDone() {
	left := o.sent - int(o.worker.Stats().Applied)
	<-time.After(time.Second + time.Duration(left)*time.Second/time.Duration(bestRate*8/10))
	o.calls.Wait()

	if n := o.refused.Load(); n > 0 {
		o.t.Errorf("%d messages were refused", n)
	}
	if stats := o.worker.Stats(); int(stats.Applied) != o.sent || stats.Parked == 0 {
		o.t.Errorf("of %d messages, %d were applied and %d parked; want all to be applied, and some parked first", o.sent, stats.Applied, stats.Parked)
	}
	must.Succeed(o.t, o.worker.Health())
}

func TestHandlersGoOnAfterALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 60
		o := startOverloaded(t, 0, smallPool)

		o.offer(rate, 1, 2*time.Second)
		lockEnds := time.Now().Add(2 * time.Second)
		o.lockedUntil.Store(&lockEnds)
		o.offer(rate, 1, 2*time.Second)

		if got := o.offer(rate, 1, 10*time.Second); got < rate {
			t.Errorf("after the lock, %d messages were applied in a second, want at least the %d that come", got, rate)
		}
		o.wantAllDone()
	})
}

func TestAnOverloadedConsumerKeepsItsRate(t *testing.T) {
	testrun.Large(t)
	for _, c := range []struct {
		name        string
		keys, times int
	}{
		{name: "twice the load", times: 2},
		{name: "five times the load", times: 5},
		{name: "in the order of many keys", keys: 500, times: 2},
		{name: "in the order of few keys", keys: 20, times: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := startOverloaded(t, c.keys, smallPool)

				o.offer(c.times*bestRate, 1, 3*time.Second)
				got := o.offer(c.times*bestRate, 1, 6*time.Second)
				t.Logf("%d of %d messages a second", got, bestRate)
				if got < bestRate*8/10 {
					t.Errorf("%d messages were applied in a second, want at least 80 %% of %d", got, bestRate)
				}
				o.wantAllDone()
			})
		})
	}
}

func TestCopiesOfOverdueMessagesTakeEffectOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := startOverloaded(t, 20, smallPool)
		o.offer(2*bestRate, 2, 5*time.Second)
		o.wantAllDone()

		if got := o.worker.Stats().Duplicates; int(got) != o.sent {
			t.Errorf("%d copies were duplicates, want %d", got, o.sent)
		}
	})
}

func TestALockedClaimDoesNotKeepOthersFromBeingParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := startOverloaded(t, 0, smallPool)
		o.offer(3*bestRate, 1, 2*time.Second)

		// Another process handles a copy of a message that is about to come, and then fails.
		locked := strconv.Itoa(o.sent + 100)
		lockEnds := make(chan struct{})
		var other sync.WaitGroup
		other.Go(func() {
			claims := []yekbar.Claim{{Consumer: "billing", MessageID: locked}}
			_, _ = o.store.Store.Attempt(t.Context(), claims, func(context.Context, *memstore.Tx, []int) error {
				<-lockEnds
				return context.Canceled
			})
		})

		o.offer(3*bestRate, 1, 8*time.Second)
		close(lockEnds)
		other.Wait()
		o.wantAllDone()
	})
}
