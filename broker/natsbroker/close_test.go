package natsbroker

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

// TestCloseWaitsForReceive has a message arrive in a running Receive while Close waits for
// it. Close must give that message back, too.
func TestCloseWaitsForReceive(t *testing.T) {
	t.Parallel()
	s := &Source{nc: new(nats.Conn), status: make(chan nats.Status), receiving: adapter.NewReceiveLock(), unsettled: map[*delivery]struct{}{}}
	s.ctx = s.receiving.Context()
	if err := s.receiving.Lock(t.Context()); err != nil {
		t.Fatal(err)
	}
	closed := make(chan error, 1)
	go func() { closed <- s.Close(context.Background()) }()
	<-s.ctx.Done()
	d := &delivery{source: s, msg: new(nats.Msg)}
	s.track(d, time.Now(), 0)
	s.receiving.Unlock()
	if err := <-closed; err != nil {
		t.Error(err)
	}
	select {
	case <-d.Lost():
	default:
		t.Error("after Close, the delivery is not lost")
	}
}
