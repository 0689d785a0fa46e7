package endtoend

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// BenchmarkOutage kills each broker for 40 s. It reports the seconds from its return until
// a new message is published and received. Failed calls are repeated at once, so this is the
// time of the adapter and its client library. A worker's own pause comes on top.
func BenchmarkOutage(b *testing.B) {
	for _, t := range targets() {
		// ElasticMQ forgets its queues, and the others have no broker of their own.
		if !chosen(t.name) || t.live || t.server == servers.KindElasticMQ || t.server == servers.KindPostgreSQL {
			continue
		}
		b.Run(t.name, func(b *testing.B) {
			took, err := t.afterOutage(b.Context())
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(took.Seconds(), "s")
		})
	}
}

func (t target) afterOutage(ctx context.Context) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	server, err := servers.Start(ctx, t.server, servers.Options{Fsync: t.server != servers.KindMosquitto}) // Main stops it
	if err != nil {
		return 0, err
	}
	s, err := t.open(ctx, server.URL(), servers.UniqueName("outage"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, s.source.Close(ctx), s.publisher.Close(ctx)) }()
	if t.server == servers.KindRabbitMQ {
		if err := server.RabbitMQSync(ctx); err != nil {
			return 0, err
		}
	}
	if err := errors.Join(s.pass(ctx, "before"), server.Kill()); err != nil {
		return 0, err
	}
	passed := make(chan error, 1)
	go func() { passed <- s.pass(ctx, "after") }()
	wait.For(ctx, 40*time.Second)
	err = server.Restart()
	back := time.Now()
	err = errors.Join(err, <-passed)
	return time.Since(back), err
}

// pass publishes a message again and again, until it has received it.
func (s *subscription) pass(ctx context.Context, id string) error {
	const pause = 100 * time.Millisecond
	var publishing sync.WaitGroup
	defer publishing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	publishing.Go(func() {
		for wait.For(ctx, pause) {
			_ = s.publisher.Publish(ctx, []*yekbar.Message{{ID: id, Source: "bench", Topic: s.topic}}) // fails during the outage
		}
	})
	for wait.For(ctx, pause) {
		ds, err := s.source.Receive(ctx, prefetch)
		if err != nil && !errors.Is(err, broker.ErrOutage) {
			return err
		}
		for _, d := range ds {
			if m, err := d.Message(); err != nil || m.ID == id {
				return err
			}
		}
	}
	return ctx.Err()
}
