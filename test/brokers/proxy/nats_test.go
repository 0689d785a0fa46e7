package proxy_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// If an acknowledgement is lost, the message is delivered again. If only its
// confirmation is lost, the message is not.
func TestNATSAcknowledgements(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		do      proxy.Action
		pending int
	}{
		"cut before":          {proxy.CutBefore, 1},
		"cut after the reply": {proxy.CutAfterReply, 0},
	} {
		t.Run(name, func(t *testing.T) {
			direct := servers.NATS(t)
			stream := servers.UniqueName("s")
			ctx := within(t, bound)
			js := natsStream(t, direct)
			_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{stream}})
			ok(t, err)
			t.Cleanup(func() { ok(t, js.DeleteStream(context.WithoutCancel(ctx), stream)) })
			consumer, err := js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckExplicitPolicy})
			ok(t, err)
			_, err = js.Publish(ctx, stream, []byte("1"))
			ok(t, err)

			p := proxy.Start(t, direct)
			broken, err := natsStream(t, p.URL(), nats.NoReconnect()).Consumer(ctx, stream, "c")
			ok(t, err)
			m, err := broken.Next(jetstream.FetchMaxWait(bound))
			ok(t, err)
			fault := p.Arm(proxy.Fault{On: proxy.Contains("PUB $JS.ACK."), Do: test.do})
			if err := m.DoubleAck(within(t, 5*time.Second)); err == nil {
				t.Error("the client got a confirmation, want the connection cut before it")
			}
			ok(t, fault.Wait(ctx))
			info, err := consumer.Info(ctx)
			ok(t, err)
			if info.NumAckPending != test.pending {
				t.Errorf("%d messages wait for their acknowledgement, want %d", info.NumAckPending, test.pending)
			}
		})
	}
}

func natsStream(t *testing.T, url string, options ...nats.Option) jetstream.JetStream {
	t.Helper()
	conn, err := nats.Connect(url, options...)
	ok(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	ok(t, err)
	return js
}
