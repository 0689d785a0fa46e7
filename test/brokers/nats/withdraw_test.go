package nats

import (
	"context"
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// TestRefusedWorkerDeletesItsConsumer has a worker refused because its consumer has another
// subscription. A durable consumer that was created only for this worker must be deleted.
func TestRefusedWorkerDeletesItsConsumer(t *testing.T) {
	t.Parallel()
	address := servers.NATS(t)
	nc, err := nats.Connect(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		retention jetstream.RetentionPolicy
		there     bool // the durable consumer existed before
		used      bool // another worker receives from it
		stays     bool
	}{
		"created for this worker":                           {retention: jetstream.WorkQueuePolicy},
		"existed before":                                    {there: true, stays: true},
		"used by another worker":                            {used: true, stays: true},
		"the stream stores messages only for it":            {retention: jetstream.InterestPolicy, stays: true},
		"created for this worker, with limits as retention": {retention: jetstream.LimitsPolicy},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			stream := servers.UniqueName("WITHDRAW")
			s, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{stream + ".>"}, Retention: c.retention})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				if err := js.DeleteStream(context.Background(), stream); err != nil {
					t.Error(err)
				}
			})
			config := natsbroker.SourceConfig{Stream: stream, Durable: "inventory-v2"}
			if c.there {
				if err := natsbroker.EnsureConsumer(ctx, js, config); err != nil {
					t.Fatal(err)
				}
			}
			store := memtest.New()
			if err := store.Register(ctx, storage.Registration{Consumer: "inventory", Subscription: "nats " + stream + "/inventory"}); err != nil {
				t.Fatal(err)
			}
			source, err := natsbroker.OpenSource(ctx, address+"/"+url.PathEscape(stream)+"/inventory-v2?ensure=true")
			if err != nil {
				t.Fatal(err)
			}
			if c.used {
				if _, err := js.Publish(ctx, stream+".a", nil); err != nil {
					t.Fatal(err)
				}
				other, err := s.Consumer(ctx, "inventory-v2")
				if err != nil {
					t.Fatal(err)
				}
				if _, err := other.Next(); err != nil {
					t.Fatal(err)
				}
			}
			consumer, err := yekbar.NewConsumer("inventory", store, func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, yekbar.Config{Scope: yekbar.ScopeTopic})
			if err != nil {
				t.Fatal(err)
			}
			w, err := worker.New(source, consumer, worker.Config{})
			if err != nil {
				t.Fatal(err)
			}
			var refused *yekbar.SubscriptionError
			if err := w.Run(ctx); !errors.As(err, &refused) {
				t.Fatalf("the worker was not refused: %v", err)
			}
			if _, err := s.Consumer(ctx, "inventory-v2"); (err == nil) != c.stays || err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
				t.Errorf("reading the durable consumer returned %v, want it to exist: %v", err, c.stays)
			}
		})
	}
}
