package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

// A watched backend counts how often rows are listed. It can also delay calls of
// Lease.
type watched struct {
	*memtest.Store
	lists      atomic.Int64
	delayLease atomic.Pointer[chan struct{}] // until it is closed
}

type watchedQueue struct {
	outboxtable.Queue
	w *watched
}

func (w *watched) OutboxQueue() outboxtable.Queue {
	return watchedQueue{w.Store.OutboxQueue(), w}
}

func (q watchedQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	q.w.lists.Add(1)
	return q.Queue.Next(ctx, lanes, after, limit)
}

func (q watchedQueue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	q.w.lists.Add(1)
	return q.Queue.NextComplete(ctx, lanes, after, last, limit)
}

func (q watchedQueue) NextOf(ctx context.Context, lane outboxtable.Lane, key string, after int64, limit int) (outboxtable.Page, error) {
	if q.w.lists.Add(1) > 10_000 { // without an error no time would pass
		return outboxtable.Page{}, errors.New("rows were listed too often")
	}
	return q.Queue.NextOf(ctx, lane, key, after, limit)
}

func (q watchedQueue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	if c := q.w.delayLease.Load(); c != nil {
		<-*c
	}
	return q.Queue.Lease(ctx, relay, release, d)
}

// A scripted publisher answers each call with a function, and remembers the
// calls.
type scripted struct {
	publish func(ctx context.Context, call int, ms []*yekbar.Message) error

	mu    sync.Mutex
	calls [][]string // payloads
}

func (s *scripted) MaxSize() int                { return 0 }
func (s *scripted) Close(context.Context) error { return nil }

func (s *scripted) Publish(ctx context.Context, ms []*yekbar.Message) error {
	s.mu.Lock()
	var texts []string
	for _, m := range ms {
		texts = append(texts, string(m.Payload))
	}
	slices.Sort(texts)
	s.calls = append(s.calls, texts)
	call := len(s.calls)
	s.mu.Unlock()
	return s.publish(ctx, call, ms)
}

func (s *scripted) made() [][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.calls)
}

func (l *lab) addDifferent(n int) {
	l.t.Helper()
	var keys []string
	for i := range n {
		keys = append(keys, fmt.Sprint("key-", i))
	}
	l.add(keys...)
}

// Publishing a batch takes much longer than the lease. The relay renews its lanes
// meanwhile, and messages for which Publish had no time count no attempts.
func TestPublishingOutlastsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &scripted{publish: func(ctx context.Context, _ int, ms []*yekbar.Message) error {
			e := &broker.PublishError{Failed: map[int]error{}}
			for i := range ms {
				select {
				case <-time.After(300 * time.Millisecond):
					e.Confirmed = append(e.Confirmed, i)
				case <-ctx.Done():
					e.Failed[i] = ctx.Err()
				}
			}
			return e
		}}
		l := newLab(t)
		config := outbox.RelayConfig{Lease: time.Second, Batch: 10, InFlight: 1, MaxAttempts: 1}
		for range 2 {
			defer l.relay(slow, config)()
		}
		l.addDifferent(10)
		l.drain(time.Minute)
		if s := l.stats(); s.Dead != 0 {
			t.Errorf("%+v", s)
		}
		if n := len(slices.Concat(slow.made()...)); n > 20 {
			t.Errorf("10 messages were published %d times: %v", n, slow.made())
		}
	})
}

// A relay learns the results of its messages after its lease has ended. It still
// records those that were sent. The failed ones belong to the next relay.
func TestStaleRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		answered, hung := make(chan struct{}), make(chan struct{})
		stale := &scripted{publish: func(_ context.Context, _ int, ms []*yekbar.Message) error {
			<-answered
			e := &broker.PublishError{Failed: map[int]error{}}
			for i, m := range ms {
				if string(m.Payload) == "1" {
					e.Failed[i] = errors.New("refused")
				} else {
					e.Confirmed = append(e.Confirmed, i)
				}
			}
			return e
		}}
		w := &watched{Store: l.store}
		config := outbox.RelayConfig{Lease: 2 * time.Second, MaxAttempts: 1}
		stopStale := l.relayOver(w, stale, config)
		l.add("a", "b")
		pass(200 * time.Millisecond)
		w.delayLease.Store(&hung)
		pass(5 * time.Second)

		later := make(chan struct{})
		owner := &scripted{publish: func(context.Context, int, []*yekbar.Message) error { <-later; return nil }}
		stopOwner := l.relay(owner, config)
		pass(time.Second)
		if len(stale.made()) != 1 || len(owner.made()) != 1 || len(owner.made()[0]) != 2 {
			t.Fatalf("the stale relay published %v, the other %v", stale.made(), owner.made())
		}
		close(answered)
		pass(time.Second)
		var left []string
		for row, err := range l.store.OutboxQueue().Rows(t.Context(), outboxtable.Filter{}) {
			if err != nil || row.State != outboxtable.Waiting || row.Attempts != 0 || row.Held {
				t.Errorf("%+v, %v", row, err)
			}
			left = append(left, string(row.Message.Payload))
		}
		l.want(left, "1")
		close(later)
		l.drain(time.Minute)
		if s := l.stats(); s.Dead != 0 || s.HeldKeys != 0 {
			t.Errorf("%+v", s)
		}
		stopOwner()
		close(hung)
		stopStale()
		if len(stale.made()) != 1 {
			t.Errorf("the stale relay published %v", stale.made())
		}
	})
}

// One message of a hundred is always refused. The others are published, and the
// relay does not list rows again and again.
func TestRefusedRowIsNoHotLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		var refused atomic.Int64
		p := &recorder{answer: func(m *yekbar.Message) error {
			if string(m.Payload) == "7" {
				refused.Add(1)
				return errors.New("refused")
			}
			return nil
		}}
		l.addDifferent(100)
		w := &watched{Store: l.store}
		defer l.relayOver(w, p, outbox.RelayConfig{})()
		pass(10 * time.Second)
		if got := p.payloads(); len(got) != 99 {
			t.Errorf("arrived %d: %v", len(got), got)
		}
		if lists := w.lists.Load(); refused.Load() < 2 || refused.Load() > 6 || lists > quietLists {
			t.Errorf("in 10 s the message was tried %d times, and rows were listed %d times", refused.Load(), lists)
		}
		if s := l.stats(); s.Waiting+s.Scheduled != 1 || s.HeldKeys != 1 {
			t.Errorf("%+v", s)
		}
	})
}

// One message of a batch fails, or is in neither list of the PublishError. Only
// this one is sent again.
func TestPartialResults(t *testing.T) {
	for name, result := range map[string]func(confirmed []int, odd int) error{
		"refused": func(confirmed []int, odd int) error {
			return &broker.PublishError{Confirmed: confirmed, Failed: map[int]error{odd: errors.New("refused")}}
		},
		"in neither list": func(confirmed []int, _ int) error { return &broker.PublishError{Confirmed: confirmed} },
		"in both": func(confirmed []int, odd int) error {
			return &broker.PublishError{Confirmed: append(confirmed, odd), Failed: map[int]error{odd: errors.New("refused")}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &scripted{publish: func(_ context.Context, call int, ms []*yekbar.Message) error {
					if call > 1 {
						return nil
					}
					var confirmed []int
					odd := -1
					for i, m := range ms {
						if string(m.Payload) == "4" {
							odd = i
						} else {
							confirmed = append(confirmed, i)
						}
					}
					return result(confirmed, odd)
				}}
				l := newLab(t)
				l.addDifferent(10)
				defer l.relay(p, outbox.RelayConfig{})()
				pass(500 * time.Millisecond)
				if s := l.stats(); s.Waiting+s.Scheduled != 1 || s.HeldKeys != 1 {
					t.Errorf("%+v", s)
				}
				l.drain(time.Minute)
				if len(p.made()) != 2 || len(p.made()[0]) != 10 || !slices.Equal(p.made()[1], []string{"4"}) {
					t.Errorf("the calls were %v", p.made())
				}
			})
		})
	}
}
