package redis_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestRedisMissingGroup removes the group while a source receives. The error must say what
// to do, and the source must work again after that.
func TestRedisMissingGroup(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(ctx context.Context, s *subscription) error{
		"FLUSHALL": func(ctx context.Context, s *subscription) error { return s.client.FlushAll(ctx).Err() },
		"DEL":      func(ctx context.Context, s *subscription) error { return s.client.Del(ctx, s.config.Stream).Err() },
		"XGROUP DESTROY": func(ctx context.Context, s *subscription) error {
			return s.client.XGroupDestroy(ctx, s.config.Stream, s.config.Group).Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := servers.StartRedis(t, servers.Options{})
			s := newSubscription(t, server.URL(), time.Minute)
			s.publish(t, 1)
			source := s.source(t)
			held := brokersuite.Receive(t, source, 1)[0]
			ended := make(chan error, 1)
			go func() {
				_, err := source.Receive(t.Context(), 1)
				ended <- err
			}()
			if err := lose(t.Context(), s); err != nil {
				t.Fatal(err)
			}
			var err error
			select {
			case err = <-ended:
			case <-time.After(waitTimeout):
				t.Fatal(testrun.TimeLimit + "Receive does not return")
			}
			if !errors.Is(err, redisbroker.ErrNoGroup) || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "EnsureGroup") {
				t.Errorf("Receive returned %v", err)
			}
			if err := held.Ack(t.Context()); !errors.Is(err, broker.ErrLost) || !errors.Is(err, redisbroker.ErrNoGroup) {
				t.Errorf("Ack returned %v", err)
			}
			if _, err := redisbroker.NewSource(t.Context(), s.client, s.config); !errors.Is(err, redisbroker.ErrNoGroup) {
				t.Errorf("NewSource returned %v", err)
			}
			if err := redisbroker.EnsureGroup(t.Context(), s.client, s.config); err != nil {
				t.Fatal(err)
			}
			s.publish(t, 1)
			brokersuite.Ack(t, brokersuite.Receive(t, source, 1)...)
		})
	}
}

// A replyDropper makes clients that lose the server's reply to one command, together with
// the connection.
type replyDropper struct {
	command atomic.Pointer[string]
	dropped atomic.Int32
}

func (d *replyDropper) client(t testing.TB, url string, retries int) *redis.Client {
	t.Helper()
	o, err := redis.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	o.MaxRetries = retries
	o.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &droppingConn{Conn: c, dropper: d}, nil
	}
	client := redis.NewClient(o)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

type droppingConn struct {
	net.Conn
	dropper *replyDropper
	lose    bool
}

func (c *droppingConn) Write(p []byte) (int, error) {
	if name := c.dropper.command.Load(); name != nil && strings.Contains(strings.ToUpper(string(p)), *name) {
		c.dropper.command.Store(nil)
		c.dropper.dropped.Add(1)
		c.lose = true
	}
	return c.Conn.Write(p)
}

func (c *droppingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.lose && err == nil {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return n, err
}

// TestRedisLostPublishReply loses the reply to an XADD. Publish must return an outage, and
// the message must not be added twice, even if the client is configured to repeat commands.
func TestRedisLostPublishReply(t *testing.T) {
	t.Parallel()
	url := servers.Redis(t)
	s := newSubscription(t, url, time.Minute)
	d := &replyDropper{}
	client := d.client(t, url, 3)
	lose := func() { name := "XADD"; d.command.Store(&name) }
	p, err := redisbroker.NewPublisher(t.Context(), client, redisbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	lose()
	err = p.Publish(t.Context(), []*yekbar.Message{{ID: "m-1", Topic: s.config.Stream}})
	if !errors.Is(err, broker.ErrOutage) || d.dropped.Load() != 1 {
		t.Errorf("Publish returned %v, %d replies were lost", err, d.dropped.Load())
	}
	if n := s.client.XLen(t.Context(), s.config.Stream).Val(); n != 1 {
		t.Errorf("%d entries, want 1", n)
	}
	// The client library itself repeats the command.
	lose()
	if err := client.XAdd(t.Context(), &redis.XAddArgs{Stream: s.config.Stream, Values: []any{"a", "b"}}).Err(); err != nil {
		t.Error(err)
	}
	if n := s.client.XLen(t.Context(), s.config.Stream).Val(); n != 3 {
		t.Errorf("%d entries, want 3, because the client library adds the entry twice", n)
	}
}

// TestRedisLostAckReply loses the reply to an acknowledgement. The next Ack must succeed.
func TestRedisLostAckReply(t *testing.T) {
	t.Parallel()
	url := servers.Redis(t)
	s := newSubscription(t, url, time.Minute)
	s.publish(t, 1)
	d := &replyDropper{}
	source, err := redisbroker.NewSource(t.Context(), d.client(t, url, 3), s.config)
	if err != nil {
		t.Fatal(err)
	}
	defer brokersuite.CloseSource(t, source)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 1)...) // after this, the server knows the script
	s.publish(t, 1)
	delivery := brokersuite.Receive(t, source, 1)[0]
	name := "EVALSHA"
	d.command.Store(&name)
	if err := delivery.Ack(t.Context()); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("Ack returned %v, want ErrOutage", err)
	}
	if n := s.pendingEntries(t); n != 0 {
		t.Errorf("%d entries are pending, because the script did not run", n)
	}
	if err := delivery.Ack(t.Context()); err != nil {
		t.Errorf("the second Ack returned %v", err)
	}
}

// TestRedisCloseWithoutStream closes a source whose stream was deleted.
func TestRedisCloseWithoutStream(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, servers.Redis(t), time.Minute)
	source, err := redisbroker.NewSource(t.Context(), s.client, s.config)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.client.Del(t.Context(), s.config.Stream).Err(); err != nil {
		t.Fatal(err)
	}
	if err := source.Close(t.Context()); err != nil {
		t.Errorf("Close returned %v", err)
	}
}
