package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// A hangUpWatch remembers when a broker last ended a connection in place of confirming messages. A
// broker does that above socket.request.max.bytes. The client library sends them again until their
// time is over, and then reports only that.
type hangUpWatch struct{ last atomic.Pointer[hangUp] }

type hangUp struct {
	node int32
	at   time.Time
}

var _ kgo.HookBrokerE2E = (*hangUpWatch)(nil)

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (w *hangUpWatch) OnBrokerE2E(to kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	if key == kmsg.Produce.Int16() && adapter.IsHangUp(request.Err()) {
		w.last.Store(&hangUp{node: to.NodeID, at: time.Now()})
	}
}

// markHangUps adds broker.ErrHungUp to the errors of those messages that ran out of time, if a broker
// has hung up since the call began, and answers other requests.
func (s *sender) markHangUps(ctx context.Context, began time.Time, indexes []int, errs []error) {
	last := s.hangUps.last.Load()
	if last == nil || last.at.Before(began) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := s.client.Broker(int(last.node)).Request(ctx, kmsg.NewPtrApiVersionsRequest()); err != nil {
		return
	}

	for _, i := range indexes {
		timedOut := errors.Is(errs[i], kgo.ErrRecordTimeout) && !errors.As(errs[i], new(*kerr.Error))
		if timedOut {
			errs[i] = fmt.Errorf("%w: %w", broker.ErrHungUp, errs[i])
		}
	}
}
