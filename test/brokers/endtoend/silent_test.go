package endtoend

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
)

// silent starts a server that accepts connections and reads from them, but never answers.
func silent(t *testing.T) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				_, _ = io.Copy(io.Discard, conn)
				conn.Close()
			})
		}
	})
	t.Cleanup(func() {
		l.Close()
		serving.Wait()
	})
	return l.Addr().String()
}

// TestSilentServers opens sources and publishers of servers that never answer. The
// context has no deadline, so the adapters must give up by themselves.
func TestSilentServers(t *testing.T) {
	t.Parallel()
	source := func(s broker.Source, err error) error {
		if err == nil {
			err = errors.Join(errors.New("a server that never answers was opened without an error"), s.Close(context.Background()))
		}
		return err
	}
	publisher := func(p broker.Publisher, err error) error {
		if err == nil {
			err = errors.Join(errors.New("a server that never answers was opened without an error"), p.Close(context.Background()))
		}
		return err
	}
	ctx := context.Background()
	for name, open := range map[string]func(host string) error{
		"kafka source":     func(h string) error { return source(kafkabroker.OpenSource(ctx, "kafka://"+h+"/orders/inventory")) },
		"kafka publisher":  func(h string) error { return publisher(kafkabroker.OpenPublisher(ctx, "kafka://"+h)) },
		"mqtt source":      func(h string) error { return source(mqttbroker.OpenSource(ctx, "mqtt://"+h+"/orders?client_id=a")) },
		"mqtt publisher":   func(h string) error { return publisher(mqttbroker.OpenPublisher(ctx, "mqtt://"+h)) },
		"nats source":      func(h string) error { return source(natsbroker.OpenSource(ctx, "nats://"+h+"/ORDERS/inventory")) },
		"nats publisher":   func(h string) error { return publisher(natsbroker.OpenPublisher(ctx, "nats://"+h+"/ORDERS")) },
		"rabbit source":    func(h string) error { return source(rabbitbroker.OpenSource(ctx, "amqp://a:b@"+h+"?queue=orders")) },
		"rabbit publisher": func(h string) error { return publisher(rabbitbroker.OpenPublisher(ctx, "amqp://a:b@"+h)) },
		"redis source":     func(h string) error { return source(redisbroker.OpenSource(ctx, "redis://"+h+"/orders/inventory")) },
		"redis publisher":  func(h string) error { return publisher(redisbroker.OpenPublisher(ctx, "redis://"+h)) },
		"sqs source":       func(h string) error { return source(sqsbroker.OpenSource(ctx, "sqs+http://a:b@"+h+"/orders")) },
		"sqs publisher":    func(h string) error { return publisher(sqsbroker.OpenPublisher(ctx, "sqs+http://a:b@"+h+"/orders")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ended := make(chan error, 1)
			host := silent(t)
			go func() { ended <- open(host) }()
			select {
			case err := <-ended:
				if !errors.Is(err, broker.ErrOutage) {
					t.Errorf("opening it returned error %v, want ErrOutage", err)
				}
			case <-time.After(30 * time.Second):
				t.Error("opening it has not returned after 30 s, want ErrOutage")
			}
		})
	}
}
