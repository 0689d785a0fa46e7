package mqtt_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// waitLimit is how long a test waits for an event.
const waitLimit = 30 * time.Second

func withTimeout(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitLimit)
	t.Cleanup(cancel)
	return ctx
}

// subscribe returns the configuration of a source with its own client ID, group and
// topic.
func subscribe(t testing.TB, url string) mqttbroker.SourceConfig {
	t.Helper()
	name := servers.UniqueName("orders")
	return mqttbroker.SourceConfig{
		Connection: connection(url), ClientID: name + "-1", Group: name, Filters: []string{name},
		SessionExpiry: time.Hour, Logger: slog.New(slog.DiscardHandler),
	}
}

func connection(url string) mqttbroker.Connection {
	return mqttbroker.Connection{Servers: []string{url}, Reconnect: 50 * time.Millisecond}
}

func newSource(t testing.TB, c mqttbroker.SourceConfig) *mqttbroker.Source {
	t.Helper()
	s, err := mqttbroker.NewSource(withTimeout(t), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeInTime(t, s) })
	return s
}

func closeInTime(t testing.TB, s interface{ Close(context.Context) error }) {
	t.Helper()
	if err := s.Close(withTimeout(t)); err != nil {
		t.Errorf("Close: %v", err)
	}
}

func publisher(t testing.TB, url string) *mqttbroker.Publisher {
	t.Helper()
	p, err := mqttbroker.NewPublisher(withTimeout(t), mqttbroker.PublisherConfig{Connection: connection(url), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeInTime(t, p) })
	return p
}

func receive(t testing.TB, s broker.Source, n int) []broker.Delivery {
	t.Helper()
	var ds []broker.Delivery
	for len(ds) < n {
		got, err := s.Receive(withTimeout(t), n-len(ds))
		if err != nil {
			t.Fatalf("after %d of %d deliveries: %v", len(ds), n, err)
		}
		ds = append(ds, got...)
	}
	return ds
}

func wantNoDelivery(t testing.TB, s broker.Source, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if ds, err := s.Receive(ctx, 10); len(ds) > 0 || ctx.Err() == nil {
		t.Fatalf("%d messages were delivered, want none: %v", len(ds), err)
	}
}

// A sharedClient lets several sources of the suite use one client of the server.
// With clients of their own, the server would decide at publication which session
// gets a message, and only that source could receive it. If a source closes with
// unsettled deliveries, the client is closed, and a new one continues its session.
type sharedClient struct {
	config mqttbroker.SourceConfig
	mu     sync.Mutex
	source *mqttbroker.Source
	users  int
}

func (d *sharedClient) open(ctx context.Context) (broker.Source, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.source == nil {
		c, err := mqttbroker.NewSource(ctx, d.config)
		if err != nil {
			return nil, err
		}
		d.source = c
	}
	d.users++
	return &borrowingSource{shared: d, caps: d.source.Capabilities(), closed: make(chan struct{})}, nil
}

func (d *sharedClient) current() *mqttbroker.Source {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.source
}

type borrowingSource struct {
	shared    *sharedClient
	caps      broker.Capabilities
	receiving sync.Mutex
	mu        sync.Mutex
	taken     []broker.Delivery
	once      sync.Once
	closed    chan struct{}
}

func (b *borrowingSource) Capabilities() broker.Capabilities { return b.caps }

func (b *borrowingSource) Window() int {
	if client := b.shared.current(); client != nil {
		return client.Window()
	}
	return 1
}

func (b *borrowingSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	b.receiving.Lock()
	defer b.receiving.Unlock()
	for {
		select {
		case <-b.closed:
			return nil, broker.ErrClosed
		default:
		}
		client := b.shared.current()
		if client == nil {
			return nil, broker.ErrClosed
		}
		waiting, cancel := context.WithCancel(ctx)
		stop := make(chan struct{})
		go func() {
			defer close(stop)
			select {
			case <-b.closed:
				cancel()
			case <-waiting.Done():
			}
		}()
		ds, err := client.Receive(waiting, limit)
		cancel()
		<-stop
		if len(ds) > 0 {
			b.mu.Lock()
			b.taken = append(b.taken, ds...)
			b.mu.Unlock()
			return ds, nil
		}
		if ctx.Err() != nil || !errors.Is(err, broker.ErrClosed) && !errors.Is(err, context.Canceled) {
			return nil, err
		}
	}
}

func (b *borrowingSource) Close(ctx context.Context) (err error) {
	b.once.Do(func() {
		close(b.closed)
		b.receiving.Lock() // wait until Receive has ended
		defer b.receiving.Unlock()
		b.shared.mu.Lock()
		defer b.shared.mu.Unlock()
		b.shared.users--
		b.mu.Lock()
		open := slices.ContainsFunc(b.taken, func(d broker.Delivery) bool {
			return !errors.Is(d.Extend(ctx), broker.ErrSettled)
		})
		b.mu.Unlock()
		if b.shared.source != nil && (open || b.shared.users == 0) {
			err = b.shared.source.Close(ctx)
			b.shared.source = nil
		}
		if b.shared.users > 0 && b.shared.source == nil {
			var e error
			b.shared.source, e = mqttbroker.NewSource(ctx, b.shared.config)
			err = errors.Join(err, e)
		}
	})
	return err
}

func fixture(t testing.TB, c mqttbroker.SourceConfig) *brokertest.Fixture {
	d := &sharedClient{config: c}
	newPublisher := func(ctx context.Context) (broker.Publisher, error) {
		return mqttbroker.NewPublisher(ctx, mqttbroker.PublisherConfig{Connection: c.Connection, Logger: slog.New(slog.DiscardHandler)})
	}
	undecodable := []byte(`{"specversion":"1.0","id":`)
	t.Cleanup(func() {
		if err := mqttbroker.RemoveSession(withTimeout(t), c.Connection, c.ClientID); err != nil {
			t.Errorf("removing the session: %v", err)
		}
	})
	return &brokertest.Fixture{
		Source:     d.open,
		Publisher:  newPublisher,
		Topic:      c.Filters[0],
		Unroutable: servers.UniqueName("nowhere"),
		PublishUndecodable: func(ctx context.Context) ([]byte, error) {
			p, err := newPublisher(ctx)
			if err != nil {
				return nil, err
			}
			return undecodable, errors.Join(p.Publish(ctx, []*yekbar.Message{{Topic: c.Filters[0], Payload: undecodable,
				Header: yekbar.Header{{Name: "content-type", Value: []byte("application/cloudevents+json")}}}}), p.Close(ctx))
		},
		HeaderValues: [][]byte{[]byte("é €"), []byte("a  b: c%41"), []byte(" ")},
	}
}
