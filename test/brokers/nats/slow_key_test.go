package nats

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A new owner gets all messages again that stand behind the oldest unacknowledged one.
func TestADeployRepeatsNothingBehindASlowKey(t *testing.T) {
	t.Parallel()
	const slow, quick = 3, 700
	s := newSingleActive(t, servers.NATS(t), servers.LongLease)

	var messages []*yekbar.Message
	for i := range slow {
		messages = append(messages, &yekbar.Message{ID: fmt.Sprint("slow-", i), Topic: s.subject, OrderingKey: "slow"})
	}
	for i := range quick {
		messages = append(messages, &yekbar.Message{ID: fmt.Sprint("quick-", i), Topic: s.subject})
	}
	must.Succeed(t, s.publisher(t).Publish(t.Context(), messages))

	// The first slow message ends when the deploy begins. The others never end.
	deploying := make(chan struct{})
	handle := func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		switch {
		case m.ID == "slow-0":
			<-deploying
		case m.OrderingKey == "slow":
			<-ctx.Done()
		}
		return ctx.Err()
	}
	consumer := must.Get(yekbar.NewConsumer("prices", memtest.New(), handle, yekbar.Config{Timeout: time.Minute}))
	w, stop := startWorker(t, s.source(t), consumer, worker.Config{Grace: 4 * time.Second})

	await.True(t, waitTimeout, "the quick messages are acknowledged", func() bool { return w.Stats().Acked >= quick })
	time.AfterFunc(100*time.Millisecond, func() { close(deploying) })
	must.Succeed(t, stop())

	if floor := s.info(t).AckFloor.Stream; floor != slow+quick {
		t.Errorf("the next owner begins after message %d, want %d", floor, slow+quick)
	}
}
