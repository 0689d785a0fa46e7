package nats

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// TestClusterLosesServers kills the leader of a stream with three replicas, and then the
// leader of its consumer, while messages are published and consumed. No message may be lost,
// take effect twice, or fail as unroutable.
func TestClusterLosesServers(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	cluster := startCluster(t)
	sub := cluster.subscribe(t, natsbroker.SourceConfig{AckWait: 2 * time.Second})
	url, js, name := cluster.url, sub.js, sub.config.Stream

	source, err := natsbroker.OpenSource(t.Context(), url+"/"+name+"/inventory")
	if err != nil {
		t.Fatal(err)
	}
	publisher, err := natsbroker.OpenPublisher(t.Context(), url+"/"+name)
	if err != nil {
		t.Fatal(err)
	}
	effects := &effects{of: map[string]int{}}
	consumer, err := yekbar.NewConsumer("inventory", memtest.New(), func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		effects.add(m.ID)
		return nil
	}, yekbar.Config{Retention: yekbar.KeepForever})
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(source, consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()

	published := make(chan int, 1)
	stopPublishing := make(chan struct{})
	go func() { published <- publishUntil(t, publisher, name, stopPublishing) }()

	for _, leader := range []func() (string, error){
		func() (string, error) {
			s, err := js.Stream(t.Context(), name)
			if err != nil {
				return "", err
			}
			return s.CachedInfo().Cluster.Leader, nil
		},
		func() (string, error) {
			c, err := js.Consumer(t.Context(), name, "inventory")
			if err != nil {
				return "", err
			}
			return c.CachedInfo().Cluster.Leader, nil
		},
	} {
		more := effects.len() + 200
		eventually(t, "messages take effect", func() error { return effects.reach(more) })
		var victim *servers.Server
		eventually(t, "a leader", func() error {
			is, err := leader()
			if victim = cluster.byName[is]; err == nil && victim == nil {
				err = errors.New("there is none")
			}
			return err
		})
		if err := victim.Kill(); err != nil {
			t.Fatal(err)
		}
		more = effects.len() + 200
		eventually(t, "messages take effect without the server", func() error { return effects.reach(more) })
		if err := victim.Restart(); err != nil {
			t.Fatal(err)
		}
	}
	close(stopPublishing)
	n := <-published
	eventually(t, "all messages take effect", func() error { return effects.reach(n) })
	eventually(t, "all are acknowledged", func() error {
		c, err := js.Consumer(t.Context(), name, "inventory")
		if err != nil {
			return err
		}
		if i := c.CachedInfo(); i.NumAckPending > 0 || i.NumPending > 0 {
			return fmt.Errorf("%d are not acknowledged, %d not delivered", i.NumAckPending, i.NumPending)
		}
		return nil
	})
	cancel()
	if err := errors.Join(<-ended, source.Close(t.Context()), publisher.Close(t.Context())); err != nil {
		t.Error(err)
	}
	effects.check(t, n)
	t.Logf("%d messages; %+v", n, w.Stats())
}

// publishUntil publishes batches until stop is closed. It repeats each batch until it is
// confirmed, and returns the number of messages.
func publishUntil(t *testing.T, p broker.Publisher, topic string, stop <-chan struct{}) int {
	n := 0
	for {
		select {
		case <-stop:
			return n
		case <-t.Context().Done():
			return n
		default:
		}
		ms := make([]*yekbar.Message, 20)
		for i := range ms {
			ms[i] = &yekbar.Message{ID: fmt.Sprintf("m-%d", n+i), Topic: topic}
		}
		n += len(ms)
		for end := time.Now().Add(clusterTimeout); len(ms) > 0; {
			err := p.Publish(t.Context(), ms)
			if err == nil {
				break
			}
			if !errors.Is(err, broker.ErrOutage) || errors.Is(err, broker.ErrUnroutable) || time.Now().After(end) {
				t.Errorf("publishing: %v", err)
				return n
			}
			if part, ok := errors.AsType[*broker.PublishError](err); ok {
				var rest []*yekbar.Message
				for i, m := range ms {
					if _, failed := part.Failed[i]; failed {
						rest = append(rest, m)
					}
				}
				ms = rest
			}
			<-time.After(50 * time.Millisecond)
		}
		<-time.After(20 * time.Millisecond)
	}
}

// effects counts how often each message took effect.
type effects struct {
	mu sync.Mutex
	of map[string]int
}

func (e *effects) add(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.of[id]++
}

func (e *effects) len() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.of)
}

func (e *effects) reach(n int) error {
	if have := e.len(); have < n {
		return fmt.Errorf("%d messages took effect, want %d", have, n)
	}
	return nil
}

func (e *effects) check(t *testing.T, n int) {
	t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range n {
		id := fmt.Sprintf("m-%d", i)
		if k := e.of[id]; k != 1 {
			t.Errorf("%s took effect %d times", id, k)
		}
	}
}

// The old leader ends all requests. That is routine, and must not be reported as an outage.
func TestAChangeOfLeaderIsNoOutage(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	cluster := startCluster(t)
	for _, singleActive := range []bool{false, true} {
		s := cluster.subscribe(t, natsbroker.SourceConfig{AckWait: servers.LongLease, SingleActive: singleActive})
		source := s.openSource(t)
		s.publish(t, 1)
		brokersuite.Ack(t, receiveOne(t, source))

		received := make(chan error, 1)
		go func() {
			_, err := source.Receive(t.Context(), 1)
			received <- err
		}()
		await.True(t, clusterTimeout, "an open request", func() bool { return s.info(t).NumWaiting > 0 })
		s.changeLeader(t)
		s.publish(t, 2)
		if err := receiveFrom(t, received, "the next message"); err != nil {
			t.Errorf("SingleActive %t: Receive returned %v", singleActive, err)
		}
	}
}

func TestQuickChangesOfLeaderAreNoOutage(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	cluster := startCluster(t)
	for _, singleActive := range []bool{false, true} {
		s := cluster.subscribe(t, natsbroker.SourceConfig{AckWait: servers.LongLease, SingleActive: singleActive})
		source := s.openSource(t)
		for round := 1; round <= 4; round++ {
			received := receiveInBackground(t.Context(), source)
			for range 3 {
				s.changeLeader(t)
			}
			s.publish(t, round)
			brokersuite.Ack(t, wantReceipt(t, received, fmt.Sprint("m-", round))...)
		}
	}
}
