package rabbit_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A ledger runs workers on one store, and counts what they apply. Messages have one of five keys.
type ledger struct {
	store             *memtest.Store
	applied, reversed atomic.Int64
	latest            [5]atomic.Int64
}

func newLedger() *ledger { return &ledger{store: memtest.New()} }

func numberOf(m *yekbar.Message) int { return must.Get(strconv.Atoi(strings.TrimPrefix(m.ID, "m-"))) }

func (l *ledger) handle(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
	time.Sleep(3 * time.Millisecond) //nolint:forbidigo // the handler's work, not a wait for a state
	n := numberOf(m)
	if l.latest[n%5].Swap(int64(n)) > int64(n) {
		l.reversed.Add(1)
	}
	l.applied.Add(1)
	return nil
}

func (l *ledger) work(t *testing.T, source broker.Source, c worker.Config) (w *worker.Worker, stop func()) {
	key := func(m *yekbar.Message) (string, error) { return strconv.Itoa(numberOf(m) % 5), nil }
	c.Logger = slog.New(slog.DiscardHandler)
	w = must.Get(worker.New(source, must.Get(yekbar.NewConsumer("ledger", l.store, l.handle, yekbar.Config{OrderingKey: key})), c))
	return w, start(t, w)
}

// start runs r until stop is called or the test ends.
func start(t *testing.T, r worker.Runner) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx); err != nil {
			t.Errorf("Run returned %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (l *ledger) await(t *testing.T, n int64) {
	t.Helper()
	if !await.Within(waitLimit, func() bool { return l.applied.Load() >= n }) {
		t.Fatalf("%d of %d messages were applied", l.applied.Load(), n)
	}
}

func (l *ledger) awaitInOrder(t *testing.T, n int64) {
	t.Helper()
	l.await(t, n)
	if reversed := l.reversed.Load(); reversed > 0 {
		t.Errorf("%d of %d messages came after a later one of their key", reversed, n)
	}
}

var (
	byKey        = worker.Config{Order: worker.ByKey}
	unordered    = worker.Config{Order: worker.Unordered}
	singleActive = rabbitbroker.SourceConfig{SingleActive: true, DeliveryLimit: rabbitbroker.NoLimit, Logger: slog.New(slog.DiscardHandler)}
)

func ofType(queueType rabbitbroker.QueueType) amqp.Table {
	return amqp.Table{"x-queue-type": string(queueType)}
}

// twoWorkersKeepTheOrder starts two workers at once, and stops the active one amid a backlog.
func twoWorkersKeepTheOrder(t *testing.T, s *subscription) {
	s.publish(t, 1, 600)
	l := newLedger()
	first, second := s.source(t), s.source(t)
	a, stopA := l.work(t, first, byKey)
	_, stopB := l.work(t, second, byKey)

	l.await(t, 200)
	if a.Stats().Received > 0 {
		stopA()
	} else {
		stopB()
	}
	l.awaitInOrder(t, 600)
}

func TestSingleActiveOnAnOrdinaryQueue(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		twoWorkersKeepTheOrder(t, existing(t, servers.RabbitMQ(t), ofType(queueType), singleActive))
	})
}

// The queue has x-single-active-consumer, but the configuration doesn't say so. A source that
// replaced its consumer would pass the queue on, although it still has earlier messages.
func TestASingleActiveQueueNeedsNoOption(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		args := ofType(queueType)
		args[amqp.SingleActiveConsumerArg] = true

		t.Run("a source keeps its turn", func(t *testing.T) {
			s := existing(t, servers.RabbitMQ(t), args, rabbitbroker.SourceConfig{Type: queueType, Ensure: true})
			s.publish(t, 1, 10)
			active, standby := s.source(t), s.source(t)
			active.NeedOrder(false)
			standby.NeedOrder(false)

			receive(t, active, 1)
			wantNoDelivery(t, standby, "another source is active")
			receive(t, active, 3)
			active.GiveBackBuffer()
			wantNoDelivery(t, standby, "the active source has unsettled messages")
		})
		t.Run("workers keep the order", func(t *testing.T) {
			twoWorkersKeepTheOrder(t, existing(t, servers.RabbitMQ(t), args, rabbitbroker.SourceConfig{}))
		})
	})
}

func TestStandbyTakesOverAfterACrash(t *testing.T) {
	t.Parallel()
	s := existing(t, servers.RabbitMQ(t), quorum(nil), singleActive)
	s.publish(t, 1, 200)
	viaProxy, link := s.through(t)
	receive(t, viaProxy.source(t), 20)
	standby := s.source(t)
	wantNoDelivery(t, standby, "another source is active")

	link.CutAll()
	l := newLedger()
	l.work(t, standby, byKey)
	l.awaitInOrder(t, 200)
}

func TestUnorderedWorkersShareAnOrdinaryQueue(t *testing.T) {
	t.Parallel()
	s := existing(t, servers.RabbitMQ(t), nil, singleActive)
	l := newLedger()
	l.work(t, s.source(t), unordered)
	l.work(t, s.source(t), unordered)
	s.awaitConsumers(t, 2)
}

// A worker that stops must not give its messages back one by one; see TestGiveBacksBreakTheOrder.
func TestSingleProcessKeepsTheOrderOverRestarts(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{})
	s.publish(t, 1, 600)
	l := newLedger()
	for _, n := range []int64{150, 300, 600} {
		_, stop := l.work(t, s.source(t), worker.Config{Order: worker.ByKey, SingleProcess: true})
		l.awaitInOrder(t, n)
		stop()
		s.awaitConsumers(t, 0)
	}
}

// Only the queue has a single active consumer, and the URL doesn't say so.
func TestUndeclaredSingleActive(t *testing.T) {
	t.Parallel()
	forEachType(t, func(t *testing.T, queueType rabbitbroker.QueueType) {
		s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{Type: queueType, SingleActive: true})
		s.config.SingleActive = false
		s.publish(t, 1, 300)
		l := newLedger()
		l.work(t, s.source(t), unordered)
		l.work(t, s.source(t), unordered)
		l.await(t, 300)
	})
}

func TestQueueCreatedAgainWithOtherSettings(t *testing.T) {
	t.Parallel()
	s := existing(t, servers.RabbitMQ(t), amqp.Table{"x-single-active-consumer": true}, singleActive)
	viaProxy, link := s.through(t)
	reconnecting, connected := viaProxy.source(t), s.source(t)
	l := newLedger()
	l.work(t, reconnecting, byKey)
	l.work(t, connected, byKey)
	s.awaitConsumers(t, 2)

	s.onServer(t, s.delete)
	link.CutAll()
	s.declare(t, true, false, amqp.Table{"x-message-ttl": 3_600_000})
	await.True(t, waitLimit, "both sources name the new risk", func() bool {
		return strings.Contains(fmt.Sprint(risks(t, reconnecting)), "ttl") && strings.Contains(fmt.Sprint(risks(t, connected)), "ttl")
	})
	s.publish(t, 1, 300)
	l.awaitInOrder(t, 300)
	s.awaitConsumers(t, 1)
}

// stranger starts a consumer of another program, which settles nothing.
func (s *subscription) stranger(t *testing.T, exclusive bool) (leave func()) {
	conn := must.Get(amqp.Dial(s.url))
	leave = func() { _ = conn.Close() } // it may be closed already
	t.Cleanup(leave)
	ch := must.Get(conn.Channel())
	must.Succeed(t, ch.Qos(1, 0, false))
	must.Get(ch.Consume(s.topic, "", false, exclusive, false, false, nil))
	return leave
}

func TestConsumerThatJoinsLaterIsReported(t *testing.T) {
	t.Parallel()
	s := existing(t, servers.RabbitMQ(t), quorum(nil), singleActive)
	s.publish(t, 1, 1)
	source := s.source(t)
	receive(t, source, 1)
	if got := source.OrderRisks(t.Context()); len(got) > 0 {
		t.Errorf("the only consumer has the risks %q", got)
	}

	s.stranger(t, false)
	s.awaitConsumers(t, 2)
	if got := fmt.Sprint(source.OrderRisks(t.Context())); !strings.Contains(got, "several consumers") {
		t.Errorf("the risks are %s", got)
	}
}

// A risk must be reported exactly if the server lets the second message overtake the first.
func TestPriorities(t *testing.T) {
	t.Parallel()
	for _, args := range []amqp.Table{nil, {"x-max-priority": 5}, quorum(nil)} {
		s := existing(t, servers.RabbitMQ(t), args, singleActive)
		for _, priorities := range [][]string{{"2", "2"}, {"1", "4"}, {"4", "5"}, {"6", "9"}} {
			ms := messages(s.topic, 1, 2)
			for i, m := range ms {
				m.Header.Set("amqp:priority", priorities[i])
			}
			must.Succeed(t, s.publisher(t).Publish(t.Context(), ms))

			source := s.source(t)
			ds := receive(t, source, 2)
			overtaken := brokersuite.ID(t, ds[0]) == "m-2"
			if got := source.OrderRisks(t.Context()); (len(got) > 0) != overtaken {
				t.Errorf("%v, priorities %v: overtaken is %v, and the risks are %q", args, priorities, overtaken, got)
			}
			brokersuite.Ack(t, ds...)
			closeInTime(t, source)
			s.awaitConsumers(t, 0)
		}
	}
}

// timeoutEndsTheLock has a source that holds a message for too long, and never asks again.
func timeoutEndsTheLock(t *testing.T, server *servers.Server) {
	s := existing(t, server.URL(), quorum(nil), singleActive)
	s.publish(t, 1, 1)
	receive(t, s.source(t), 1)
	receive(t, s.source(t), 1)
}
