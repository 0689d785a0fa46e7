package advice

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A site is a database, a stream of orders, a payment provider, and the processes of a shop.
type site struct {
	*testing.T
	store *memtest.Store

	caps          broker.Capabilities          // of the subscriptions that are created from now on
	subscriptions map[string]*membroker.Broker // by name
	stream        []*yekbar.Message            // all that was published
	orders        int                          // their IDs count from 1
	shape         func(*yekbar.Message)        // changes each new order; may be nil
	invoices      *membroker.Broker            // the destination of the outbox

	current release // of the last deploy
	pods    []*pod  // those that the test has not stopped
	kills   bool    // a deploy kills the old processes
	message string  // the one that see has found last

	down atomic.Bool // a system that the row has added to the shop doesn't work

	mu      sync.Mutex
	charges map[string]int // by order
}

// onSite runs a subtest in virtual time.
func onSite(t *testing.T, name string, test func(*site)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			test(&site{
				T:             t,
				store:         memtest.New(),
				caps:          membroker.Typical(),
				subscriptions: map[string]*membroker.Broker{},
				invoices:      membroker.New(membroker.Config{}),
				charges:       map[string]int{},
			})
		})
	})
}

func (s *site) pass(d time.Duration) {
	wait.For(s.Context(), d)
	synctest.Wait()
}

// subscription returns a subscription of the stream. A new one begins with the first message,
// as on NATS and Kafka. Its topic is "orders".
func (s *site) subscription(name string) *membroker.Broker {
	if b := s.subscriptions[name]; b != nil {
		return b
	}

	caps := s.caps
	caps.Subscription = "mem " + name
	b := membroker.New(membroker.Config{Capabilities: caps})
	must.Succeed(s, b.Publisher().Publish(s.Context(), s.stream))
	s.subscriptions[name] = b
	return b
}

// publish adds messages to the stream.
func (s *site) publish(messages ...*yekbar.Message) {
	s.stream = append(s.stream, messages...)
	for _, b := range s.subscriptions {
		must.Succeed(s, b.Publisher().Publish(s.Context(), messages))
	}
}

// order publishes n new orders. Each must take effect once by the end of the test.
func (s *site) order(n int) {
	for range n {
		s.orders++
		m := &yekbar.Message{
			ID:      strconv.Itoa(s.orders),
			Topic:   "orders",
			Payload: fmt.Appendf(nil, `{"order":"%d","kind":"placed","customer":"ada","version":%[1]d}`, s.orders),
		}
		if s.shape != nil {
			s.shape(m)
		}
		s.publish(m)
	}
}

// sendCopies has the producer send all its messages again.
func (s *site) sendCopies() { s.publish(s.stream...) }

func (s *site) booked(order string) int {
	bookings, _ := s.store.Get(order)
	return len(bookings)
}

func (s *site) charged(order string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.charges[order]
}
