package mqtt_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// Ten devices send the same bytes without an ID. The raw bytes of MQTT don't have the topic.
func TestEachDeviceGetsItsDeadLetter(t *testing.T) {
	t.Parallel()
	const devices = 10
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	prefix := c.Filters[0]
	c.Group = ""
	c.Filters = []string{prefix + "/+"}
	source := newSource(t, c)

	var ms []*yekbar.Message
	for i := range devices {
		ms = append(ms, &yekbar.Message{Topic: fmt.Sprintf("%s/%d", prefix, i), Payload: []byte("on")})
	}
	if err := publisher(t, url).Publish(withTimeout(t), ms); err != nil {
		t.Fatal(err)
	}

	store := memtest.New()
	consumer := must.Get(yekbar.NewConsumer("doors", store, yekbar.Ignore[*memstore.Tx], yekbar.Config{Scope: yekbar.ScopeTopic}))
	w := must.Get(worker.New(source, consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)}))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()

	await.True(t, waitLimit, "all messages are acknowledged", func() bool { return w.Stats().Acked == devices })
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}

	topics := map[string]bool{}
	for h, err := range store.Held(t.Context(), yekbar.HeldFilter{}) {
		topics[must.Get(h, err).Message.Topic] = true
	}
	if len(topics) != devices {
		t.Errorf("the dead letters have the topics %v, want all %d", topics, devices)
	}
}
