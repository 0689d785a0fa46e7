package sqs_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestExtendKeepsTheMessage extends the leases of ten messages for more than two
// visibility timeouts. No other source may receive one meanwhile.
func TestExtendKeepsTheMessage(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t)
	for name, suffix := range suffixes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newQueue(t, servers.ElasticMQ(t), suffix, sqsbroker.QueueConfig{Visibility: 5 * time.Second})
			q.publish(t, messages(10)...)
			ds := brokersuite.Receive(t, q.source(t), 10)
			tick := time.NewTicker(500 * time.Millisecond)
			defer tick.Stop()
			for end := time.Now().Add(12 * time.Second); time.Now().Before(end); <-tick.C {
				answers := make(chan error)
				for _, d := range ds {
					go func() { answers <- d.Extend(t.Context()) }()
				}
				for range ds {
					if err := <-answers; err != nil {
						t.Fatal(err)
					}
				}
			}
			if got := q.count(t); got != "0+10" {
				t.Errorf("visible and not: %s, want 0+10", got)
			}
			for _, d := range ds {
				if err := d.Ack(t.Context()); err != nil {
					t.Error(err)
				}
			}
			if got := q.count(t); got != "0+0" {
				t.Errorf("the queue has %s messages", got)
			}
		})
	}
}

// TestALateAckSettlesNothing acknowledges after the timeout, when another source
// has the message.
func TestALateAckSettlesNothing(t *testing.T) {
	t.Parallel()
	q := newQueue(t, servers.ElasticMQ(t), "", sqsbroker.QueueConfig{Visibility: shortLease})
	q.publish(t, messages(1)...)
	first, second := q.source(t), q.source(t)
	late := brokersuite.Receive(t, first, 1)[0]
	q.config.Visibility = time.Minute
	mine := brokersuite.Receive(t, second, 1)[0]
	if n, again := mine.Attempt(); n != 2 || !again {
		t.Errorf("attempt %d, %v", n, again)
	}
	if err := late.Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
		t.Errorf("the late Ack returned %v, want ErrLost", err)
	}
	if err := mine.Ack(t.Context()); err != nil {
		t.Error(err)
	}
	if got := q.count(t); got != "0+0" {
		t.Errorf("the queue has %s messages", got)
	}
}

// TestUnsettledMessageBlocksItsGroup has a FIFO queue. While a message is unsettled
// or waits for its delay, later ones of its group must not be delivered, but other
// groups must.
func TestUnsettledMessageBlocksItsGroup(t *testing.T) {
	t.Parallel()
	q := newQueue(t, servers.ElasticMQ(t), ".fifo", sqsbroker.QueueConfig{Visibility: 5 * time.Second})
	ms := messages(4)
	for i, key := range []string{"a", "a", "b", ""} {
		ms[i].OrderingKey = key
	}
	q.publish(t, ms[:2]...) // alone, because SQS doesn't promise an order between groups
	one, two := q.source(t), q.source(t)
	head := brokersuite.Receive(t, one, 1)[0]
	if id := brokersuite.Message(t, head).ID; id != "m-1" {
		t.Fatalf("%q was delivered first", id)
	}
	q.publish(t, ms[2:]...)
	for _, d := range brokersuite.Receive(t, two, 2) {
		if m := brokersuite.Message(t, d); m.OrderingKey == "a" {
			t.Errorf("%s was delivered while an earlier message of its group is unsettled", m.ID)
		}
		if err := d.Ack(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if err := head.Nack(t.Context(), 2*time.Second); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	for i, want := range []string{"m-1", "m-2"} {
		d := brokersuite.Receive(t, two, 1)[0]
		if id := brokersuite.Message(t, d).ID; id != want {
			t.Fatalf("%q was delivered, want %q", id, want)
		}
		if i == 0 && time.Since(start) < 1500*time.Millisecond {
			t.Error("the message was delivered before its delay was over")
		}
		if err := d.Ack(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// TestRedrivePolicy checks that the source knows maxReceiveCount, and that the
// server applies it.
func TestRedrivePolicy(t *testing.T) {
	t.Parallel()
	server := servers.ElasticMQ(t)
	dead := newQueue(t, server, "", sqsbroker.QueueConfig{})
	q := newQueue(t, server, "", sqsbroker.QueueConfig{DeadLetter: dead.name, MaxReceiveCount: 3})
	s := q.source(t)
	if c := s.Capabilities(); c.MaxAttempts != 3 || c.KeyAffinity || c.Subscription != "sqs "+q.name {
		t.Errorf("capabilities: %+v", c)
	}
	if risks, err := s.Risks(t.Context()); err != nil || len(risks) == 0 || !strings.Contains(risks[0].Text, dead.name) || !strings.Contains(risks[0].Mend, "RedrivePolicy") {
		t.Errorf("Risks returned %q, %v; want the redrive policy first", risks, err)
	}
	q.publish(t, messages(1)...)
	for range 3 {
		if err := brokersuite.Receive(t, s, 1)[0].Nack(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	}
	var receiving broker.Source = dead.source(t)
	for end := time.Now().Add(time.Minute); dead.count(t) == "0+0"; {
		if time.Now().After(end) {
			t.Fatal("the message is not in the dead-letter queue")
		}
		// The server moves the message only when somebody asks for messages.
		if _, err := q.client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: q.url(t)}); err != nil {
			t.Fatal(err)
		}
	}
	if d := brokersuite.Receive(t, receiving, 1)[0]; brokersuite.Message(t, d).ID != "m-1" {
		t.Errorf("%q is in the dead-letter queue, want m-1", brokersuite.Message(t, d).ID)
	}
}

// TestAcceptRepeats publishes a message twice to a FIFO queue.
func TestAcceptRepeats(t *testing.T) {
	t.Parallel()
	for _, accept := range []bool{false, true} {
		q := newQueue(t, servers.ElasticMQ(t), ".fifo", sqsbroker.QueueConfig{})
		p, err := sqsbroker.NewPublisher(t.Context(), q.client, sqsbroker.PublisherConfig{AcceptRepeats: accept})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "m-1", Source: "/shop", Topic: q.name, Payload: []byte("x")}}); err != nil {
				t.Fatal(err)
			}
		}
		want := map[bool]string{false: "1+0", true: "2+0"}[accept]
		if got := q.count(t); got != want {
			t.Errorf("accepted %v: %s in the queue, want %s", accept, got, want)
		}
	}
}

// Three different messages have one ID, and each is published twice.
func TestAFIFOQueueDropsOnlyTrueRepeats(t *testing.T) {
	t.Parallel()
	q := newQueue(t, servers.ElasticMQ(t), ".fifo", sqsbroker.QueueConfig{})
	p, err := sqsbroker.NewPublisher(t.Context(), q.client, sqsbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := p.Publish(t.Context(), []*yekbar.Message{
			{ID: "r-1", Topic: q.name, Type: "placed", Payload: []byte("tea")},
			{ID: "r-1", Topic: q.name, Type: "placed", Payload: []byte("milk")},
			{ID: "r-1", Topic: q.name, Type: "cancelled", Payload: []byte("tea")},
		}); err != nil {
			t.Fatal(err)
		}
	}
	if got := q.count(t); got != "3+0" {
		t.Errorf("%s in the queue, want 3+0", got)
	}
}

// TestURL opens a source and a publisher from URLs with options.
func TestURL(t *testing.T) {
	t.Parallel()
	server := servers.ElasticMQ(t)
	q := newQueue(t, server, "", sqsbroker.QueueConfig{})
	url := strings.Replace(server, "://", "://ada:lovelace@", 1) + "/" + q.name
	p, err := sqsbroker.OpenPublisher(t.Context(), url+"?accept_repeats=true&region=eu-central-1")
	if err != nil {
		t.Fatal(err)
	}
	s, err := sqsbroker.OpenSource(t.Context(), url+"?visibility=7s&wait=1s")
	if err != nil {
		t.Fatal(err)
	}
	if c := s.Capabilities(); c.Lease != 7*time.Second {
		t.Errorf("the lease is %v", c.Lease)
	}
	if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "m-1", Topic: q.name}}); err != nil {
		t.Fatal(err)
	}
	if err := brokersuite.Receive(t, s, 1)[0].Ack(t.Context()); err != nil {
		t.Error(err)
	}
	if err := errors.Join(s.Close(t.Context()), p.Close(t.Context())); err != nil {
		t.Error(err)
	}
}
