package nats

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// processes configures brokersuite's tests with worker processes for NATS.
var processes = brokersuite.Fixture{
	Shared:  servers.NATS,
	Start:   func(t testing.TB) *servers.Server { return servers.StartNATS(t, servers.Options{}) },
	Prepare: func(t testing.TB, server string) brokersuite.Subscription { return prepare(t, server, false) },
	Lease:   2 * time.Second,
}

func prepare(t testing.TB, server string, singleActive bool) brokersuite.Subscription {
	t.Helper()
	js := connectNATS(t, server)
	name := servers.UniqueName("scenario")
	stream := jetstream.StreamConfig{Name: name, Subjects: []string{name}}
	consumer := natsbroker.SourceConfig{Stream: name, Durable: "inventory", AckWait: 2 * time.Second, SingleActive: singleActive}
	if err := natsbroker.EnsureStream(t.Context(), js, stream); err != nil {
		t.Fatal(err)
	}
	if err := natsbroker.EnsureConsumer(t.Context(), js, consumer); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := js.DeleteStream(ctx, name); err != nil {
			t.Errorf("delete the test's stream: %v", err)
		}
	})
	publisher, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{AcceptRepeats: true, Stream: name})
	if err != nil {
		t.Fatal(err)
	}
	return brokersuite.Subscription{
		SourceURL: fmt.Sprintf("%s/%s/inventory?single_active=%t", server, name, singleActive), Publisher: publisher, Topic: name,
		Left: func(ctx context.Context) (int, error) {
			c, err := js.Consumer(ctx, name, "inventory")
			if err != nil {
				return 0, err
			}
			info := c.CachedInfo()
			return info.NumAckPending + int(info.NumPending), nil
		},
		Consumers: func(ctx context.Context) (int, error) {
			s, err := js.Stream(ctx, name)
			if err != nil {
				return 0, err
			}
			return s.CachedInfo().State.Consumers, nil
		},
	}
}

func TestProcesses(t *testing.T) { brokersuite.Run(t, processes) }

func TestProcessesWithSingleActive(t *testing.T) {
	servers.Long(t)
	f := processes
	f.Prepare = func(t testing.TB, server string) brokersuite.Subscription { return prepare(t, server, true) }
	brokersuite.Run(t, f)
}

// TestProcessesCatchWrongConsumers runs the scenarios with faulty consumers, and expects
// each to fail.
func TestProcessesCatchWrongConsumers(t *testing.T) { brokersuite.RunTwins(t, processes) }
