package demo

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
)

// A flakyPublisher returns the errors of its plan, one for each call. After
// that it confirms everything.
type flakyPublisher struct {
	mu   sync.Mutex
	plan []func(ms []*yekbar.Message) error
	got  []string // payloads of the confirmed messages, in order
}

func (p *flakyPublisher) Publish(_ context.Context, ms []*yekbar.Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var err error
	if len(p.plan) > 0 {
		err, p.plan = p.plan[0](ms), p.plan[1:]
	}
	var part *broker.PublishError
	for i, m := range ms {
		if err == nil || errors.As(err, &part) && slices.Contains(part.Confirmed, i) {
			p.got = append(p.got, string(m.Payload))
		}
	}
	return err
}

func (*flakyPublisher) MaxSize() int                { return 0 }
func (*flakyPublisher) Close(context.Context) error { return nil }

var errFlaky = errors.New("not now")

func outage([]*yekbar.Message) error { return broker.ErrOutage }

func onlyFirst(ms []*yekbar.Message) error {
	p := &broker.PublishError{Confirmed: []int{0}, Failed: map[int]error{}}
	for i := range ms[1:] {
		p.Failed[i+1] = errFlaky
	}
	return p
}

func newShopQueue(p broker.Publisher, chaos, persists bool) *shopQueue {
	return &shopQueue{
		Queue:   &brokers.Queue{Topic: "t", Publisher: p, Persists: persists},
		retries: chaos, unclear: map[string]int64{}, calls: make(chan struct{}, persistCalls),
	}
}

// Nothing shows that two requests without an ID are one message, so each becomes a dead letter.
func TestABadMessageThatIsSentAgainMayExistTwice(t *testing.T) {
	for _, persists := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newShopQueue(&flakyPublisher{plan: []func([]*yekbar.Message) error{outage}}, true, persists)
			err := c.publishBad(t.Context(), yekbar.ReasonIdentity, c.message(nil, []byte("a")))
			if err := errors.Join(err, c.finish(t.Context())); err != nil {
				t.Fatal(err)
			}

			if got := c.unclear[yekbar.ReasonIdentity]; got != 1 {
				t.Errorf("with Persists %v, %d messages may exist twice, want 1", persists, got)
			}
		})
	}
}

func TestUnconfirmedMessagesArePublishedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &flakyPublisher{plan: []func([]*yekbar.Message) error{outage, onlyFirst, outage}}
		c := newShopQueue(p, true, false)
		for _, text := range []string{"a", "b", "c"} {
			if err := c.publish(t.Context(), c.order(text, []byte(text))); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.finish(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(p.got, []string{"a", "b", "c"}) || c.repeats.Load() != 3+2+2 {
			t.Errorf("confirmed %q, %d again", p.got, c.repeats.Load())
		}
		p.plan = []func([]*yekbar.Message) error{outage, outage}
		if err := c.publishBad(t.Context(), yekbar.ReasonIdentity, c.message(nil, []byte("bad"))); err != nil {
			t.Fatal(err)
		}
		if c.unclear[yekbar.ReasonIdentity] != 2 {
			t.Errorf("unclear: %v", c.unclear)
		}
	})
}

func TestWithoutChaosAnErrorIsReturned(t *testing.T) {
	c := newShopQueue(&flakyPublisher{plan: []func([]*yekbar.Message) error{outage}}, false, false)
	if err := c.publish(t.Context(), c.order("a", nil)); err != nil {
		t.Fatal(err)
	}
	if err := c.finish(t.Context()); !errors.Is(err, broker.ErrOutage) {
		t.Error(err)
	}
}

// If Publish returns only after a worker has handled a message, one that takes
// long doesn't hold up the others.
func TestPublishingInBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := time.Now().Add(time.Minute)
		p := &flakyPublisher{}
		for range 1000 {
			p.plan = append(p.plan, func(ms []*yekbar.Message) error {
				if string(ms[0].Payload) == "bad" && time.Now().Before(stuck) {
					return errFlaky
				}
				return nil
			})
		}
		c := newShopQueue(p, false, true)
		if err := c.publishBad(t.Context(), yekbar.ReasonCrash, c.message(nil, []byte("bad"))); err != nil {
			t.Fatal(err)
		}
		for range 3 * persistBatch {
			if err := c.publish(t.Context(), c.order("good", []byte("good"))); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.finish(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := len(p.got); n != 3*persistBatch+1 || p.got[n-1] != "bad" || time.Now().Before(stuck) {
			t.Errorf("%d were confirmed, the last %q", n, p.got[n-1])
		}
	})
}

// A lostPublisher has lost its connection after its last message.
type lostPublisher struct{ broker.Publisher }

func (lostPublisher) Close(context.Context) error { return net.ErrClosed }

// An exact demo must not fail because a connection is closed already. A queue that is
// left on the broker is still an error.
func TestClosingLostConnectionsIsNoError(t *testing.T) {
	for _, removeErr := range []error{nil, errFlaky} {
		q := &shopQueue{Queue: &brokers.Queue{
			Publisher: lostPublisher{},
			Remove:    func(context.Context) error { return removeErr },
			Close:     func() error { return net.ErrClosed },
		}}
		if err := q.remove(); !errors.Is(err, removeErr) {
			t.Errorf("got %v, want %v", err, removeErr)
		}
	}
}
