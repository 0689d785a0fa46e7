package sqlbroker_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
)

// BenchmarkReceiveAck does what a worker does: it receives 100 messages and
// acknowledges them at the same time.
func BenchmarkReceiveAck(b *testing.B) {
	for _, name := range []string{"pgx", "mysql", "modernc"} {
		for _, byKey := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s,bykey=%v", name, byKey), func(b *testing.B) {
				q, _ := firstDriver(name).newQueues(b)
				s := newSource(b, q, sqlbroker.SourceConfig{Queue: "orders", ByKey: byKey})
				p := newPublisher(b, q)
				for n := 0; n < b.N; n += 1000 {
					ms := make([]*yekbar.Message, 1000)
					for i := range ms {
						ms[i] = &yekbar.Message{ID: fmt.Sprint(n + i), Topic: "orders", OrderingKey: fmt.Sprint((n + i) % 997), Payload: make([]byte, 200)}
					}
					if err := p.Publish(b.Context(), ms); err != nil {
						b.Fatal(err)
					}
				}
				b.ResetTimer()
				for n := 0; n < b.N; {
					ds, err := s.Receive(b.Context(), 100)
					if err != nil {
						b.Fatal(err)
					}
					n += len(ds)
					acknowledge(b, ds)
				}
				b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
			})
		}
	}
}

func acknowledge(b *testing.B, ds []broker.Delivery) {
	var group sync.WaitGroup
	for _, d := range ds {
		group.Go(func() {
			if err := d.Ack(b.Context()); err != nil {
				b.Error(err)
			}
		})
	}
	group.Wait()
}

// BenchmarkPublish publishes 100 messages with one call.
func BenchmarkPublish(b *testing.B) {
	for _, name := range []string{"pgx", "mysql", "modernc"} {
		b.Run(name, func(b *testing.B) {
			q, _ := firstDriver(name).newQueues(b)
			p := newPublisher(b, q)
			for n := 0; n < b.N; n += 100 {
				ms := make([]*yekbar.Message, 100)
				for i := range ms {
					ms[i] = &yekbar.Message{ID: fmt.Sprint(n + i), Topic: "orders", Payload: make([]byte, 200)}
				}
				if err := p.Publish(b.Context(), ms); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
		})
	}
}
