package nats

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// oldestCluster is the oldest release on whose clusters single_active is accepted.
const oldestCluster = "2.14.10"

// TestSingleActiveThroughReconnectsAndLeaders runs an owner and a standby under traffic. A reconnect
// loses deliveries, so the owner resets the consumer. The next leader then goes on from the state
// that the cluster has stored. Each message must take effect once.
func TestSingleActiveThroughReconnectsAndLeaders(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const rounds, reconnects = 12, 4
	cluster := startClusterOf(t, oldestCluster)
	s := cluster.subscribe(t, natsbroker.SourceConfig{AckWait: 3 * time.Second, SingleActive: true})

	handled := &effects{of: map[string]int{}}
	store := memtest.New()
	var processes []*subscription
	for range 2 {
		process := *s
		process.js = connectNATS(t, cluster.url)
		process.runWorker(t, store, handled)
		processes = append(processes, &process)
	}

	publisher := s.publisher(t)
	published := make(chan int, 1)
	stopPublishing := make(chan struct{})
	go func() { published <- publishUntil(t, publisher, s.subject, stopPublishing) }()

	awaitProgress := func() {
		more := handled.len() + 30
		eventually(t, "more messages are handled", func() error { return handled.reach(more) })
	}
	for range rounds {
		for range reconnects {
			awaitProgress()
			for _, process := range processes {
				must.Succeed(t, process.js.Conn().ForceReconnect())
			}
		}
		awaitProgress()
		s.changeLeader(t)
	}

	close(stopPublishing)
	n := <-published
	eventually(t, "each message takes effect once", func() error {
		for i := range n {
			if effects, _ := store.Get(fmt.Sprint("m-", i)); len(effects) != 1 {
				return fmt.Errorf("m-%d took effect %d times", i, len(effects))
			}
		}
		return nil
	})
	t.Logf("%d messages", n)
}

// runWorker runs a worker until the test ends. Its handler is a little slower than publishUntil, so
// that deliveries are always on their way.
func (s *subscription) runWorker(t *testing.T, store *memtest.Store, handled *effects) {
	t.Helper()
	consumer := must.Get(yekbar.NewConsumer("inventory", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		<-time.After(20 * time.Millisecond)
		handled.add(m.ID)
		effects, _ := tx.Get(m.ID)
		return tx.Put(m.ID, append(effects, 1))
	}, yekbar.Config{Retention: yekbar.KeepForever}))
	source := s.source(t)
	w := must.Get(worker.New(source, consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)}))

	ended := make(chan error, 1)
	go func() { ended <- w.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Errorf("Run returned %v", err)
		}
		brokersuite.CloseSource(t, source)
	})
}
