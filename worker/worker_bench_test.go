package worker_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/worker"
)

// BenchmarkWorker measures the worker's own time for a message, and the largest
// heap while it works through an endless backlog of messages of 10 kB.
func BenchmarkWorker(b *testing.B) {
	for _, prefetch := range []int{32, 1024} {
		b.Run(fmt.Sprintf("prefetch=%d", prefetch), func(b *testing.B) {
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			left := make(chan struct{}, b.N)
			for range b.N {
				left <- struct{}{}
			}
			var peak uint64
			p := &fakeConsumer{store: allApplied{memtest.New()}, process: func(context.Context, *yekbar.Message) error {
				select {
				case <-left:
				default:
					cancel()
				}
				return nil
			}}
			w, err := worker.New(&endlessSource{}, uncountedConsumer{p}, worker.Config{Prefetch: prefetch, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
			if err != nil {
				b.Fatal(err)
			}
			done := make(chan struct{})
			go func() {
				defer close(done)
				tick := time.NewTicker(50 * time.Millisecond)
				defer tick.Stop()
				for {
					var m runtime.MemStats
					runtime.GC()
					runtime.ReadMemStats(&m)
					peak = max(peak, m.HeapAlloc)
					select {
					case <-tick.C:
					case <-ctx.Done():
						return
					}
				}
			}()
			if err := w.Run(ctx); err != nil {
				b.Fatal(err)
			}
			<-done
			b.ReportMetric(float64(peak)/1e6, "peak-live-MB")
		})
	}
}

// An endlessSource makes as many messages as are received.
type endlessSource struct{ n int }

func (e *endlessSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	ds := make([]broker.Delivery, limit)
	for i := range ds {
		e.n++
		ds[i] = &endlessDelivery{m: yekbar.Message{ID: strconv.Itoa(e.n), Payload: make([]byte, 10_000)}, lost: make(chan struct{})}
	}
	return ds, nil
}

func (e *endlessSource) Capabilities() broker.Capabilities { return broker.Capabilities{} }
func (e *endlessSource) Close(context.Context) error       { return nil }

type endlessDelivery struct {
	m    yekbar.Message
	lost chan struct{}
}

func (d *endlessDelivery) Message() (*yekbar.Message, error)         { return &d.m, nil }
func (d *endlessDelivery) Raw() []byte                               { return d.m.Payload }
func (d *endlessDelivery) Coordinates() string                       { return "" }
func (d *endlessDelivery) Attempt() (int, bool)                      { return 0, false }
func (d *endlessDelivery) Ack(context.Context) error                 { return nil }
func (d *endlessDelivery) Nack(context.Context, time.Duration) error { return nil }
func (d *endlessDelivery) Extend(context.Context) error              { return nil }
func (d *endlessDelivery) Lost() <-chan struct{}                     { return d.lost }

// An uncountedConsumer is a fakeConsumer that doesn't count calls, because the map
// of counts would grow.
type uncountedConsumer struct{ *fakeConsumer }

func (f uncountedConsumer) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	return yekbar.Result{Outcome: yekbar.Applied}, f.process(ctx, m)
}

// allApplied finds a claim of every message. The benchmark writes none, because claims would fill
// the heap. The worker would take that for a restored database.
type allApplied struct{ *memtest.Store }

func (allApplied) Claim(context.Context, string, string) (yekbar.Claimed, error) {
	return yekbar.Claimed{State: yekbar.StateApplied}, nil
}
