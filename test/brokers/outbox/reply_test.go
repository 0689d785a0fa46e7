package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// TestReplies publishes requests to a broker. A worker handles them, and a relay
// publishes the replies to the broker. A repeated request must get the same reply
// again.
func TestReplies(t *testing.T) {
	for _, d := range databases {
		t.Run(d.name, func(t *testing.T) {
			db, err := d.open(d.url(t))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(db.close)
			if err := db.backend.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			var handled atomic.Int64
			switch store := db.backend.(type) {
			case *pgxstore.Store:
				testReplies(t, db, &handled, replier(t, store, &handled))
			case *sqlstore.Store:
				testReplies(t, db, &handled, replier(t, store, &handled))
			default:
				t.Fatalf("no replier for %T", store)
			}
		})
	}
}

func replier[Tx any](t *testing.T, store yekbar.Store[Tx], handled *atomic.Int64) worker.Processor {
	t.Helper()
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	r, err := outbox.NewReplier("quotes", store, func(_ context.Context, _ Tx, m *yekbar.Message) ([]byte, error) {
		return fmt.Appendf(nil, "%s is the %d.", m.ID, handled.Add(1)), nil
	}, yekbar.Config{}, box, func(request *yekbar.Message, result []byte) *yekbar.Message {
		return &yekbar.Message{Topic: request.Header.Get("reply-to"), OrderingKey: request.ID, Payload: result}
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func testReplies(t *testing.T, db *database, handled *atomic.Int64, p worker.Processor) {
	nats := siteNamed("NATS")
	server := nats.shared(t)
	replies := nats.prepare(t, server)
	replies.publisher = strings.TrimSuffix(replies.publisher, "?accept_repeats=true") // the server drops repeats
	run(t, db, nats.publisherTo(t, replies), outbox.RelayConfig{})

	topic := servers.UniqueName("requests")
	nc, err := natsbroker.Connect(server)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err == nil {
		err = natsbroker.EnsureStream(t.Context(), js, jetstream.StreamConfig{Name: topic, Subjects: []string{topic}})
	}
	if err != nil {
		t.Fatal(err)
	}
	source, err := natsbroker.OpenSource(t.Context(), server+"/"+topic+"/quotes?ensure=true")
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(source, p, worker.Config{})
	if err != nil {
		t.Fatal(errors.Join(err, source.Close(t.Context())))
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the worker: %v", err)
		}
	}()

	requests, err := natsbroker.OpenPublisher(t.Context(), server+"/"+topic+"?accept_repeats=true")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = requests.Close(context.WithoutCancel(t.Context())) }()
	const n = 20
	for i := range 2 * n { // each of them twice
		m := &yekbar.Message{ID: fmt.Sprint("request-", i%n), Topic: topic, Header: yekbar.Header{{Name: "reply-to", Value: []byte(replies.topic)}}}
		if err := requests.Publish(t.Context(), []*yekbar.Message{m}); err != nil {
			t.Fatal(err)
		}
	}
	await.True(t, time.Minute, "a reply to each request", func() bool {
		all, err := replies.arrivals.list()
		if err != nil {
			t.Fatal(err)
		}
		return len(all) >= 2*n
	})
	all, _ := replies.arrivals.list()
	first := map[string]arrived{}
	for _, m := range all {
		if old, again := first[m.key]; again && old != m {
			t.Errorf("the repeat of %s got the reply %+v, the request %+v", m.key, m, old)
		}
		first[m.key] = m
	}
	if len(first) != n || handled.Load() != n {
		t.Errorf("%d requests got a reply and %d were handled, want %d", len(first), handled.Load(), n)
	}
}
