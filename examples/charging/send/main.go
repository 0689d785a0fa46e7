// Send stands in for a charging station, and publishes one event to NATS.
package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
)

func main() {
	kind := flag.String("type", "reading", "reading or stop")
	session := flag.String("session", "s1", "the ID of the session")
	wh := flag.Int("wh", 0, "the watt-hours since the session began")
	flag.Parse()

	if err := send(context.Background(), *kind, *session, *wh); err != nil {
		slog.Error("the event was not sent", "error", err)
		os.Exit(1)
	}
}

func send(ctx context.Context, kind, session string, wh int) error {
	// This station has always just restarted, so its counter is 1.
	m := &yekbar.Message{Topic: "charging.events", Type: kind, OrderingKey: session}
	if err := m.SetJSON(map[string]any{"session": session, "counter": 1, "at": time.Now(), "card": "4242", "wh": wh}); err != nil {
		return err
	}

	publisher, err := natsbroker.OpenPublisher(ctx, os.Getenv("NATS_URL"))
	if err != nil {
		return err
	}
	err = publisher.Publish(ctx, []*yekbar.Message{m})
	return errors.Join(err, publisher.Close(ctx))
}
