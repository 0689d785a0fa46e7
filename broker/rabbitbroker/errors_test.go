package rabbitbroker

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

func fakeSource(t *testing.T, f *fake, c SourceConfig) *Source {
	t.Helper()
	c.Connection, c.Queue = f.connection(), "orders"
	s, err := NewSource(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return s
}

func receiveOne(t *testing.T, s *Source) broker.Delivery {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for {
		ds, err := s.Receive(ctx, 1)
		switch {
		case err == nil:
			return ds[0]
		case !errors.Is(err, broker.ErrOutage):
			t.Fatal(err)
		}
	}
}

// TestConsumerTimeoutOf43 has a server that cancels the consumer after a delivery
// was not settled in time, but keeps the channel open.
func TestConsumerTimeoutOf43(t *testing.T) {
	for _, single := range []bool{false, true} {
		f := startFake(t, "4.3.0")
		f.queue = []fakeMessage{{body: "m-1"}}
		s := fakeSource(t, f, SourceConfig{SingleActive: single})
		d := receiveOne(t, s)
		f.cancelConsumers("yekbar-1")
		select {
		case <-d.Lost():
		case <-time.After(10 * time.Second):
			t.Fatal("Lost is not closed after the server cancelled the consumer")
		}
		if err := d.Ack(t.Context()); !errors.Is(err, broker.ErrLost) || errors.Is(err, broker.ErrOutage) {
			t.Errorf("the late Ack returned %v, want ErrLost", err)
		}
		again := receiveOne(t, s)
		if _, redelivered := again.Attempt(); !redelivered || string(again.Raw()) == "" {
			t.Error("the message was not delivered again")
		}
		if err := again.Ack(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// refuseMethod returns a fake.refuse that answers one method with a reply code.
func refuseMethod(id methodID, code int) func(request) (int, string) {
	return func(r request) (int, string) {
		if r.id == id {
			return code, "said so"
		}
		return 0, ""
	}
}

// TestEveryReplyWhileReceiving answers each step of reconnecting with each reply
// code. None may end a worker that has worked before.
func TestEveryReplyWhileReceiving(t *testing.T) {
	for code, r := range replies {
		for name, id := range map[string]methodID{"connection.open": connectionOpen, "channel.open": channelOpen, "queue.declare": queueDeclare, "basic.consume": basicConsume} {
			t.Run(r.name+" for "+name, func(t *testing.T) {
				t.Parallel()
				f := startFake(t, "3.13.7")
				f.queue = []fakeMessage{{body: "m-1"}}
				s := fakeSource(t, f, SourceConfig{Ensure: true})
				receiveOne(t, s)
				f.refuseWith(refuseMethod(id, code))
				f.cut()
				for range 3 {
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					_, err := s.Receive(ctx, 1)
					cancel()
					if !errors.Is(err, broker.ErrOutage) {
						t.Fatalf("Receive returned %v, want an outage", err)
					}
				}
				f.refuseWith(func(request) (int, string) { return 0, "" })
				receiveOne(t, s)
			})
		}
	}
}

// TestEveryReplyWhileStarting checks which refusals NewSource and NewPublisher
// report as outages.
func TestEveryReplyWhileStarting(t *testing.T) {
	for code, r := range replies {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			f := startFake(t, "3.13.7")
			f.refuseWith(refuseMethod(connectionOpen, code))
			_, err := NewSource(t.Context(), SourceConfig{Connection: f.connection(), Queue: "orders"})
			if err == nil || errors.Is(err, broker.ErrOutage) != (r.start == outage) {
				t.Errorf("NewSource returned %v", err)
			}
			_, err = NewPublisher(t.Context(), PublisherConfig{Connection: f.connection()})
			if err == nil || errors.Is(err, broker.ErrOutage) != (r.start == outage) {
				t.Errorf("NewPublisher returned %v", err)
			}
		})
	}
}

// TestEveryReplyWhileSettling has a server that closes the channel because of an
// acknowledgement. The message must be delivered again.
func TestEveryReplyWhileSettling(t *testing.T) {
	for code, r := range replies {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			f := startFake(t, "3.13.7")
			f.queue = []fakeMessage{{body: "m-1"}}
			s := fakeSource(t, f, SourceConfig{})
			d := receiveOne(t, s)
			f.refuseWith(refuseMethod(basicAck, code))
			if err := d.Ack(t.Context()); err != nil {
				t.Fatal(err) // the server doesn't answer acknowledgements, so Ack can't fail
			}
			<-d.Lost()
			f.refuseWith(func(request) (int, string) { return 0, "" })
			if _, redelivered := receiveOne(t, s).Attempt(); !redelivered {
				t.Error("the message is not marked as redelivered")
			}
		})
	}
}

// TestEveryReplyWhilePublishing refuses one of many messages. The others must be
// published or have an outage, so that no attempt of theirs counts.
func TestEveryReplyWhilePublishing(t *testing.T) {
	for code, r := range replies {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			f := startFake(t, "3.13.7")
			f.refuse = func(r request) (int, string) {
				if r.id == basicPublish && string(r.body) == "refused" {
					return code, "said so"
				}
				return 0, ""
			}
			p, err := NewPublisher(t.Context(), PublisherConfig{Connection: f.connection(), Window: 4})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = p.Close(context.Background()) }()
			ms := make([]*yekbar.Message, 20)
			for i := range ms {
				ms[i] = &yekbar.Message{ID: fmt.Sprint("m-", i), Topic: "orders", Payload: []byte("taken")}
			}
			ms[5].Payload, ms[5].Topic = []byte("refused"), "refused"
			var failed *broker.PublishError
			if err := p.Publish(t.Context(), ms); !errors.As(err, &failed) {
				t.Fatalf("Publish returned %v", err)
			}
			for i, err := range failed.Failed {
				switch {
				case i != 5 && code == amqp.NotFound: // the exchange is missing, so all messages fail
				case i != 5 && (closesOnlyTheChannel(code) || r.publish != outage):
					t.Errorf("message %d, which the server doesn't refuse: %v", i, err)
				case errors.Is(err, broker.ErrOutage) != (r.publish == outage), errors.Is(err, broker.ErrTooLarge) != (r.publish == permanent):
					t.Errorf("message %d: %v", i, err)
				}
			}
			if failed.Failed[5] == nil {
				t.Error("the refused message counts as published")
			}
		})
	}
}

// TestCloseEndsABlockedWrite closes a publisher whose server has stopped reading. Close cuts
// the connection for that, which must not pass for an outage.
func TestCloseEndsABlockedWrite(t *testing.T) {
	f := startFake(t, "3.13.7")
	stopped := make(chan struct{})
	f.refuse = func(r request) (int, string) {
		if r.id == basicPublish && len(r.body) == 0 {
			close(stopped)
			<-t.Context().Done()
		}
		return 0, ""
	}
	p, err := NewPublisher(t.Context(), PublisherConfig{Connection: f.connection()})
	if err != nil {
		t.Fatal(err)
	}
	published := make(chan error)
	go func() {
		// The second message is larger than the buffers of the sockets.
		published <- p.Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "orders"}, {ID: "2", Topic: "orders", Payload: make([]byte, 64<<20)}})
	}()
	<-stopped
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.Close(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Close returned %v, want the error of its context", err)
	}
	if err := <-published; !errors.Is(err, broker.ErrClosed) || errors.Is(err, broker.ErrOutage) {
		t.Errorf("Publish returned %v, want ErrClosed and no outage", err)
	}
}

// TestClientLibraryErrors checks errors that the client library returns by itself.
func TestClientLibraryErrors(t *testing.T) {
	for _, err := range []error{
		amqp.ErrClosed, amqp.ErrChannelMax, amqp.ErrCredentials, amqp.ErrVhost, amqp.ErrSyntax, amqp.ErrFrame, amqp.ErrFrameTooLarge,
		amqp.ErrCommandInvalid, amqp.ErrUnexpectedFrame, amqp.ErrFieldType, amqp.ErrSASL,
	} {
		for in := starting; in <= publishing; in++ {
			want := outage
			if err == amqp.ErrSASL && in == starting {
				want = permanent // the server offers neither PLAIN nor EXTERNAL
			}
			if got := meaningOf(err, in); got != want {
				t.Errorf("%v in the phase %d means %d, want %d", err, in, got, want)
			}
		}
	}
}
