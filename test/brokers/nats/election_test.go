package nats

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// electing leaves the first question about a consumer unanswered, as a cluster does while that
// consumer has no leader.
type electing struct {
	jetstream.JetStream
	asked atomic.Bool
}

func (e *electing) Consumer(ctx context.Context, stream, name string) (jetstream.Consumer, error) {
	if !e.asked.Swap(true) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return e.JetStream.Consumer(ctx, stream, name)
}

func TestASourceStartsDuringAnElection(t *testing.T) {
	t.Parallel()
	o := &takeover{T: t, server: servers.NATS(t), replicas: 1}
	o.begin(jetstream.StreamConfig{}, jetstream.ConsumerConfig{})

	source, err := natsbroker.NewSource(t.Context(), &electing{JetStream: o.js}, natsbroker.SourceConfig{Stream: o.name, Durable: "old"})

	must.Succeed(t, err)
	must.Succeed(t, source.Close(t.Context()))
}
