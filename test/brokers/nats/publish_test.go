package nats

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestConfirmedMessagesAreStored publishes messages that the server would confirm without
// storing them.
func TestConfirmedMessagesAreStored(t *testing.T) {
	t.Parallel()
	t.Run("no consumer takes it", func(t *testing.T) {
		t.Parallel()
		s := newSubscriptionOn(t, jetstream.StreamConfig{Retention: jetstream.InterestPolicy})
		if err := s.js.DeleteConsumer(t.Context(), s.config.Stream, s.config.Durable); err != nil {
			t.Fatal(err)
		}
		p := s.publisher(t)
		m := &yekbar.Message{ID: "m-1", Topic: s.subject}
		if err := p.Publish(t.Context(), []*yekbar.Message{m}); !errors.Is(err, broker.ErrUnroutable) || errors.Is(err, broker.ErrOutage) {
			t.Errorf("Publish returned %v, and no consumer gets the message", err)
		}
		if err := natsbroker.EnsureConsumer(t.Context(), s.js, s.config); err != nil {
			t.Fatal(err)
		}
		if err := p.Publish(t.Context(), []*yekbar.Message{m}); err != nil {
			t.Error(err)
		}
		if n := s.stored(t); n != 1 {
			t.Errorf("the stream has %d messages, want 1", n)
		}
	})
	for _, how := range []string{"purged", "deleted alone"} {
		t.Run("a repeat of one that was "+how, func(t *testing.T) {
			t.Parallel()
			s := newSubscriptionOn(t, jetstream.StreamConfig{})
			s.publish(t, 3)
			stream, err := s.js.Stream(t.Context(), s.config.Stream)
			want := uint64(3)
			if err == nil && how == "purged" {
				err = stream.Purge(t.Context())
			} else if err == nil {
				err = stream.DeleteMsg(t.Context(), 2)
			}
			if err != nil {
				t.Fatal(err)
			}
			for range 2 { // a repeat of a message that still exists is not stored again
				s.publish(t, 3)
				if how == "purged" {
					break
				}
				want = 4 // the server knows the ID of the deleted second message
			}
			if n := s.stored(t); n != want {
				t.Errorf("the stream has %d messages, want %d", n, want)
			}
		})
	}
}

// TestPublishToFullStream reaches different limits of a stream. The server refuses the
// message with the same code for all of them.
func TestPublishToFullStream(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name   string
		stream jetstream.StreamConfig
		size   int
		want   string // part of the error
		waits  bool
		is     error
	}{
		{"messages", jetstream.StreamConfig{MaxMsgs: 2}, 1, "max_msgs", true, broker.ErrOutage},
		{"bytes", jetstream.StreamConfig{MaxBytes: 1000}, 400, "max_bytes", true, broker.ErrOutage},
		{"larger than all of it", jetstream.StreamConfig{MaxBytes: 1000}, 2000, "more than the stream", false, broker.ErrTooLarge},
		{"messages of a subject", jetstream.StreamConfig{MaxMsgsPerSubject: 2, DiscardNewPerSubject: true}, 1, "discard_new_per_subject", false, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			test.stream.Discard = jetstream.DiscardNew
			s := newSubscriptionOn(t, test.stream)
			var err error
			for i := 0; err == nil && i < 5; i++ {
				err = s.publisher(t).Publish(t.Context(), []*yekbar.Message{{ID: fmt.Sprint(i), Topic: s.subject, Payload: make([]byte, test.size)}})
			}
			if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "unreachable") {
				t.Errorf("Publish returned %v, want it to name %q", err, test.want)
			}
			if _, asks := yekbar.RetryPause(err); asks != test.waits || errors.Is(err, broker.ErrOutage) != test.waits || test.is != nil && !errors.Is(err, test.is) {
				t.Errorf("Publish returned %v; it asks for a pause: %v", err, asks)
			}
		})
	}
}

// TestRefusedMessagesFailAlone publishes good messages together with some that the server
// would refuse, or for which it would close the connection. The good ones must succeed.
func TestRefusedMessagesFailAlone(t *testing.T) {
	t.Parallel()
	s := newSubscriptionOn(t, jetstream.StreamConfig{Subjects: []string{"refused.>"}})
	bad := []*yekbar.Message{
		{Topic: "refused." + strings.Repeat("x", 5000)},
		{Topic: "refused.a", Header: yekbar.Header{{Name: "x", Value: make([]byte, 70_000)}}},
		{Topic: "refused.a", Header: yekbar.Header{{Name: "Nats-Expected-Last-Sequence", Value: []byte("77")}}},
		{Topic: "refused.a", Payload: make([]byte, 2<<20)},
	}
	for i := range bad[1].Header[0].Value {
		bad[1].Header[0].Value[i] = 'x'
	}
	var ms []*yekbar.Message
	for i, m := range bad {
		m.ID = fmt.Sprintf("bad-%d", i)
		ms = append(ms, &yekbar.Message{ID: fmt.Sprintf("good-%d", i), Topic: "refused.a"}, m)
	}
	err := s.publisher(t).Publish(t.Context(), ms)
	var partly *broker.PublishError
	if !errors.As(err, &partly) || len(partly.Confirmed) != len(bad) {
		t.Fatalf("Publish returned %v", err)
	}
	for i, err := range partly.Failed {
		if i%2 == 0 || !yekbar.IsPermanent(err) && !errors.Is(err, broker.ErrTooLarge) || errors.Is(err, broker.ErrOutage) {
			t.Errorf("%s: %v", ms[i].ID, err)
		}
	}
}

// TestInstructionHeadersAreNotForwarded receives a message with instructions to the server,
// and forwards it to a stream that would refuse or obey them.
func TestInstructionHeadersAreNotForwarded(t *testing.T) {
	t.Parallel()
	from := newSubscriptionOn(t, jetstream.StreamConfig{AllowRollup: true, AllowMsgTTL: true})
	to := newSubscriptionOn(t, jetstream.StreamConfig{})
	msg := nats.NewMsg(from.subject)
	msg.Data = []byte("x")
	for name, value := range map[string]string{"Nats-Msg-Id": "m-1", "Nats-Expected-Stream": from.subject, "Nats-Rollup": "sub", "Nats-TTL": "1h", "trace": "a"} {
		msg.Header[name] = []string{value}
	}
	if _, err := from.js.PublishMsg(t.Context(), msg); err != nil {
		t.Fatal(err)
	}
	source := from.source(t)
	defer func() { _ = source.Close(context.WithoutCancel(t.Context())) }()
	m, err := receiveOne(t, source).Message()
	if err != nil || m.ID != "m-1" || len(m.Header) != 2 || m.Header.Get("trace") != "a" {
		t.Fatalf("received %+v, %v", m, err)
	}
	if _, id, err := yekbar.IDFromHeader("Nats-Msg-Id")(m); id != "m-1" || err != nil {
		t.Errorf("the header Nats-Msg-Id has %q, %v: a consumer that takes its IDs from it would find none", id, err)
	}
	m.Topic = to.subject
	// Earlier releases kept this header in the messages that they stored.
	m.Header.Add("Nats-Expected-Stream", from.subject)
	if err := to.publisher(t).Publish(t.Context(), []*yekbar.Message{m}); err != nil {
		t.Error(err)
	}
}

// TestExistingConsumers opens consumers that were created with other settings.
func TestExistingConsumers(t *testing.T) {
	t.Parallel()
	name := servers.UniqueName("orders")
	s := newSubscriptionOn(t, jetstream.StreamConfig{Subjects: []string{name + ".*"}}, name+".de")
	s.config.Subjects = []string{name + ".de", name + ".fr"}
	if err := natsbroker.EnsureConsumer(t.Context(), s.js, s.config); err == nil || !strings.Contains(err.Error(), name+".fr") {
		t.Errorf("the consumer does not deliver .fr, and EnsureConsumer returned %v", err)
	}
	for name, change := range map[string]func(*jetstream.ConsumerConfig){
		"headers only": func(c *jetstream.ConsumerConfig) { c.HeadersOnly = true },
		"priority": func(c *jetstream.ConsumerConfig) {
			c.PriorityPolicy, c.PriorityGroups = jetstream.PriorityPolicyOverflow, []string{"a"}
		},
	} {
		c := jetstream.ConsumerConfig{Durable: strings.ReplaceAll(name, " ", "-"), AckPolicy: jetstream.AckExplicitPolicy}
		change(&c)
		if _, err := s.js.CreateConsumer(t.Context(), s.config.Stream, c); err != nil {
			t.Fatal(err)
		}
		if _, err := natsbroker.NewSource(t.Context(), s.js, natsbroker.SourceConfig{Stream: s.config.Stream, Durable: c.Durable}); err == nil {
			t.Errorf("a consumer with %s was accepted", name)
		}
	}
}
