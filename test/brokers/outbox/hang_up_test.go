package outbox

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The bad message is the only one that can be sent, because the other one waits behind it.
func TestAMessageOnWhichItsServerHangsUpDies(t *testing.T) {
	servers.Long(t)
	for _, s := range sites {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			publisher, topic := s.behind(t, new(link))
			store := memtest.New()
			box := must.Get(outbox.New(store, outbox.Config{Source: "shop"}))

			tx := must.Get(store.Begin(t.Context()))
			bad := &yekbar.Message{Topic: topic, Type: "order", OrderingKey: "k", Payload: []byte(poison)}
			good := &yekbar.Message{Topic: topic, Type: "order", OrderingKey: "k", Payload: []byte("fine")}
			if err := errors.Join(box.Add(t.Context(), tx, bad, good), tx.Commit(t.Context())); err != nil {
				t.Fatal(err)
			}

			config := outbox.RelayConfig{MaxAttempts: 2, GoOn: true, Logger: slog.New(slog.DiscardHandler)}
			relay := must.Get(outbox.NewRelay(store, publisher, config))
			defer wait.Start(t.Context(), func(ctx context.Context) { _ = relay.Run(ctx) })()

			await.True(t, 3*time.Minute, "one message is dead, and the other one is sent", func() bool {
				stats := must.Get(store.OutboxQueue().Stats(t.Context()))
				return stats.Dead == 1 && stats.Waiting+stats.Scheduled == 0
			})
		})
	}
}
