package rabbit_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// quorum returns the arguments of a quorum queue. Without more, they are those with which
// earlier releases created a queue.
func quorum(more amqp.Table) amqp.Table {
	args := amqp.Table{"x-queue-type": "quorum"}
	maps.Copy(args, more)
	return args
}

// risks returns the risks of a source.
func risks(t testing.TB, s broker.Source) []broker.Risk {
	t.Helper()
	examined, ok := s.(broker.Examined)
	if !ok {
		t.Fatal("the source is not broker.Examined")
	}
	found, err := examined.Risks(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// wantRisks checks that the source has one risk for each of the words.
func wantRisks(t testing.TB, s broker.Source, words ...string) {
	t.Helper()
	found := risks(t, s)
	if len(found) != len(words) {
		t.Fatalf("the risks are %q, want %q", found, words)
	}
	for i, r := range found {
		if !strings.Contains(r.Text, words[i]) || r.Mend == "" {
			t.Errorf("a risk is %q, want one with %q and a repair", r, words[i])
		}
	}
}

// TestSettingsOfExistingQueues opens queues that an earlier release or somebody else has
// created. With and without Ensure the source must find how they lose messages.
func TestSettingsOfExistingQueues(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	byDefault, assumed := 0, []string(nil)
	if atLeast(t, server, 4, 0) {
		byDefault, assumed = 21, []string{"after 21 deliveries (assumed"}
	}
	type config = rabbitbroker.SourceConfig
	type queue struct {
		has         amqp.Table
		asked       config
		maxAttempts int
		risks       []string
		logged      bool // with Ensure
	}
	queues := map[string]queue{
		"of an earlier release":        {quorum(nil), config{}, byDefault, assumed, false},
		"the same with a long name":    {quorum(nil), config{Queue: strings.Repeat("q", 200)}, byDefault, assumed, false},
		"with a limit":                 {quorum(amqp.Table{"x-delivery-limit": 50}), config{}, 51, []string{"drops a message after 51 deliveries (its x-delivery-limit)"}, false},
		"with a limit, asked for none": {quorum(amqp.Table{"x-delivery-limit": 50}), config{DeliveryLimit: rabbitbroker.NoLimit}, 51, []string{"51"}, true},
		"with dead letters at most once": {
			quorum(amqp.Table{"x-delivery-limit": 50, "x-dead-letter-exchange": "amq.direct"}), config{DeadLetterExchange: "amq.direct"}, 51, []string{"at most once"}, true,
		},
		"with dead letters at least once": {
			quorum(amqp.Table{"x-delivery-limit": 50, "x-dead-letter-exchange": "amq.direct", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}),
			config{}, 51, nil, false,
		},
		"classic": {nil, config{Type: rabbitbroker.Classic, DeliveryLimit: rabbitbroker.NoLimit, AckTimeout: 2 * time.Hour}, 0, nil, false},
		"with other ways to drop": {
			amqp.Table{"x-expires": 3_600_000, "x-message-ttl": 60_000, "x-max-length": 7}, config{Type: rabbitbroker.Classic},
			0, []string{"3600000 ms (x-expires)", "60000 ms (x-message-ttl)", "oldest"}, false,
		},
		"with a length that refuses": {amqp.Table{"x-max-length": 7, "x-overflow": "reject-publish"}, config{Type: rabbitbroker.Classic}, 0, nil, false},
	}
	if byDefault > 0 {
		none := config{DeliveryLimit: rabbitbroker.NoLimit}
		queues["of an earlier release with delivery_limit=none"] = queue{quorum(amqp.Table{"x-delivery-limit": -1}), none, 0, nil, false}
		none.Queue = strings.Repeat("q", 200)
		queues["with none and a long name"] = queue{quorum(amqp.Table{"x-delivery-limit": -1}), none, 0, nil, false}
	}
	for name, q := range queues {
		t.Run(name, func(t *testing.T) {
			s := existing(t, server, q.has, q.asked)
			for _, s.config.Ensure = range []bool{false, true} {
				var log brokersuite.Log
				s.config.Logger = log.Logger()
				source := s.source(t)
				if got := source.Capabilities().MaxAttempts; got != q.maxAttempts {
					t.Errorf("Ensure %v: MaxAttempts is %d, want %d", s.config.Ensure, got, q.maxAttempts)
				}
				wantRisks(t, source, q.risks...)
				if logged := strings.Contains(log.String(), "differs from the configuration"); logged != (q.logged && s.config.Ensure) {
					t.Errorf("Ensure %v: logged %q", s.config.Ensure, log.String())
				}
				s.publish(t, 1, 1)
				brokersuite.Ack(t, receive(t, source, 1)...)
				closeInTime(t, source)
			}
		})
	}
}

// TestTemporaryQueue has a queue that is deleted as soon as a busy source stops receiving.
func TestTemporaryQueue(t *testing.T) {
	t.Parallel()
	s := named(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{})
	s.onServer(t, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(s.topic, true, true, false, false, nil)
		return err
	})
	source := s.source(t)
	wantRisks(t, source, "auto-delete")
	if c := source.Capabilities(); c.Counts || c.MaxAttempts != 0 {
		t.Errorf("the capabilities of a classic queue are %+v", c)
	}
}

// passiveBit returns the byte of a queue.declare whose lowest bit is "passive", or nil for
// other messages.
func passiveBit(m proxy.Message) *byte {
	if len(m.Raw) < 15 || m.Raw[0] != 1 || !bytes.Equal(m.Raw[7:11], []byte{0, 50, 0, 10}) {
		return nil
	}
	return &m.Raw[14+int(m.Raw[13])]
}

// TestReadingSettingsCreatesNoQueue deletes the queue after the source has found it, and
// before it declares it.
func TestReadingSettingsCreatesNoQueue(t *testing.T) {
	t.Parallel()
	s, p := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{}).through(t)
	p.Watch(func(m proxy.Message) {
		if bits := passiveBit(m); bits != nil && *bits&1 == 0 {
			s.onServer(t, s.delete)
		}
	})
	if err := receiveError(t, s.source(t)); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("Receive returned %v, want an outage for the missing queue", err)
	}
}

// TestExistingQueue uses a queue and an exchange that were created with other
// arguments. The worker must get the actual delivery limit.
func TestExistingQueue(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{
		DeliveryLimit: 50, DeadLetterExchange: "amq.direct", Arguments: map[string]any{"x-max-length": 1000, "x-expires": 3_600_000},
	})
	exchange := servers.UniqueName("exchange")
	s.onServer(t, func(ch *amqp.Channel) error {
		return ch.ExchangeDeclare(exchange, "topic", true, false, false, false, amqp.Table{"alternate-exchange": "amq.fanout"})
	})
	t.Cleanup(func() {
		s.onServer(t, func(ch *amqp.Channel) error { return ch.ExchangeDelete(exchange, false, false) })
	})
	c := rabbitbroker.SourceConfig{
		Connection: s.config.Connection, Queue: s.topic, Ensure: true, DeliveryLimit: 30, Exchange: exchange, ExchangeType: "topic",
		Logger: slog.New(slog.DiscardHandler),
	}
	other := *s
	other.config = c
	source := other.source(t)
	if got := source.Capabilities().MaxAttempts; got != 51 {
		t.Errorf("MaxAttempts is %d, want 51 for a delivery limit of 50", got)
	}
	s.publish(t, 1, 1)
	brokersuite.Ack(t, receive(t, source, 1)...)

	for option, wrong := range map[string]func(c *rabbitbroker.SourceConfig){
		"single_active":        func(c *rabbitbroker.SourceConfig) { c.SingleActive = true },
		"dead_letter_exchange": func(c *rabbitbroker.SourceConfig) { c.DeadLetterExchange = "amq.topic" },
		"exchange_type":        func(c *rabbitbroker.SourceConfig) { c.ExchangeType = "direct" },
		"arguments":            func(c *rabbitbroker.SourceConfig) { c.Arguments = map[string]any{"x-max-length": 5} },
	} {
		c := c
		wrong(&c)
		if err := rabbitbroker.EnsureQueue(t.Context(), c); err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "change "+option) {
			t.Errorf("EnsureQueue returned %v, want one that names %s", err, option)
		}
	}
}

// TestQueueOfAnotherType also has a missing queue and a wrong password.
func TestQueueOfAnotherType(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{Type: rabbitbroker.Classic})
	other := s.config
	other.Type = rabbitbroker.Quorum
	if err := rabbitbroker.EnsureQueue(t.Context(), other); err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "change type") {
		t.Errorf("EnsureQueue returned %v", err)
	}
	other.Queue = servers.UniqueName("missing")
	if _, err := rabbitbroker.NewSource(t.Context(), other); err == nil || errors.Is(err, broker.ErrOutage) {
		t.Errorf("NewSource of a missing queue returned %v", err)
	}
	other.Connection.Credentials = rabbitbroker.Login("nobody", "s3cr3t")
	if _, err := rabbitbroker.NewSource(context.WithoutCancel(t.Context()), other); err == nil {
		t.Error("NewSource with a wrong password returned nil")
	}
}
