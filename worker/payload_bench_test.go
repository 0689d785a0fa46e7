package worker_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// BenchmarkPayloadFields measures a worker in memory whose messages are JSON of 10 kB. Their ID, type
// and key come from the transport, or from fields at the payload's start or end.
func BenchmarkPayloadFields(b *testing.B) {
	line := `{"sku": "85123A", "name": "white hanging heart t-light holder", "units": 6, "price": 2.55}`
	lines := `"lines": [` + strings.Repeat(line+", ", 106) + line + "]"
	const fields = `"id": "%d", "type": "placed", "key": "customer-%[1]d"`
	inPayload := yekbar.Config{ID: yekbar.FromJSON("id").ID, Type: yekbar.FromJSON("type"), OrderingKey: yekbar.FromJSON("key")}

	for _, c := range []struct {
		name, format string
		config       yekbar.Config
	}{
		{"transport", "{" + fields + ", " + lines + "}", yekbar.Config{}},
		{"start", "{" + fields + ", " + lines + "}", inPayload},
		{"end", "{" + lines + ", " + fields + "}", inPayload},
	} {
		b.Run(c.name, func(b *testing.B) {
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()

			var handled atomic.Int64
			consumer := must.Get(yekbar.NewConsumer("inventory", memstore.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error {
				if handled.Add(1) == int64(b.N) {
					cancel()
				}
				return nil
			}, c.config))

			config := worker.Config{SingleProcess: true, Logger: slog.New(slog.DiscardHandler)}
			must.Succeed(b, must.Get(worker.New(&formatSource{format: c.format}, consumer, config)).Run(ctx))
		})
	}
}

// A formatSource is an endlessSource whose payloads are a format with the message's number.
type formatSource struct {
	endlessSource
	format string
}

func (s *formatSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.endlessSource.Receive(ctx, limit)
	for i, d := range ds {
		m := must.Get(d.Message())
		m.Payload = fmt.Appendf(m.Payload[:0], s.format, s.n-len(ds)+i)
	}
	return ds, err
}
