package nats

import (
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// BenchmarkNATSBroker measures publishing a message of 256 bytes, and receiving and
// acknowledging it, with claims in memory.
func BenchmarkNATSBroker(b *testing.B) {
	url := servers.NATS(b)
	b.Run("publish", func(b *testing.B) {
		s := newSubscription(b, url, 30*time.Second)
		b.ResetTimer()
		publishMany(b, s, b.N)
	})
	for _, c := range []worker.Config{{Concurrency: 8}, {Concurrency: 32}, {Concurrency: 32, Prefetch: 256}} {
		b.Run(fmt.Sprintf("worker/concurrency=%d/prefetch=%d", c.Concurrency, c.Prefetch), func(b *testing.B) {
			s := newSubscription(b, url, 30*time.Second)
			publishMany(b, s, b.N)
			p := &countdownProcessor{Processor: idleConsumer(), done: make(chan struct{})}
			p.left.Store(int64(b.N))
			c.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
			source := s.source(b)
			b.ResetTimer()
			_, stop := startWorker(b, source, p, c)
			<-p.done
			if err := stop(); err != nil {
				b.Fatal(err)
			}
		})
	}
}

func publishMany(b *testing.B, s *subscription, n int) {
	b.Helper()
	p, err := natsbroker.NewPublisher(s.js, natsbroker.PublisherConfig{Window: 1000})
	if err != nil {
		b.Fatal(err)
	}
	payload := make([]byte, 256)
	for done := 0; done < n; {
		ms := make([]*yekbar.Message, min(1000, n-done))
		for i := range ms {
			ms[i] = &yekbar.Message{ID: fmt.Sprint(done + i), Topic: s.subject, Payload: payload}
		}
		if err := p.Publish(b.Context(), ms); err != nil {
			b.Fatal(err)
		}
		done += len(ms)
	}
}
