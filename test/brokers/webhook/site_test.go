package webhook

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/webhook"
)

// A site is a source with an HTTP server. It acknowledges all messages.
type site struct {
	url      string
	received chan *yekbar.Message
}

// take returns the message of a request that was already answered.
func (s *site) take(t *testing.T) *yekbar.Message {
	t.Helper()
	select {
	case m := <-s.received:
		return m
	default:
		t.Fatal("no message came")
		return nil
	}
}

func newSite(t *testing.T, c webhook.Config) *site {
	t.Helper()
	c.Topic, c.Logger = "events", slog.New(slog.DiscardHandler)
	source, err := webhook.New(c)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(source)
	s := &site{server.URL, make(chan *yekbar.Message, 100)}
	ended := make(chan error, 1)
	go func() { ended <- s.acknowledge(source) }()
	t.Cleanup(func() {
		if err := source.Close(context.Background()); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, broker.ErrClosed) {
			t.Error(err)
		}
		server.Close()
	})
	return s
}

func (s *site) acknowledge(source *webhook.Source) error {
	for {
		ds, err := source.Receive(context.Background(), 10)
		if err != nil {
			return err
		}
		for _, d := range ds {
			m, err := d.Message()
			if err != nil {
				return err
			}
			s.received <- m
			if err := d.Ack(context.Background()); err != nil {
				return err
			}
		}
	}
}

// send publishes one message.
func send(t *testing.T, c webhook.PublisherConfig, m *yekbar.Message) {
	t.Helper()
	p, err := webhook.NewPublisher(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(p.Publish(t.Context(), []*yekbar.Message{m}), p.Close(context.Background())); err != nil {
		t.Fatal(err)
	}
}
