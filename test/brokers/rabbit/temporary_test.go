package rabbit_test

import (
	"errors"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func (s *subscription) declare(t *testing.T, durable, autoDelete bool, args amqp.Table) {
	t.Helper()
	s.onServer(t, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(s.topic, durable, autoDelete, false, false, args)
		return err
	})
}

func autoDeleting(t *testing.T, server string, c rabbitbroker.SourceConfig) *subscription {
	s := named(t, server, c)
	s.declare(t, true, true, nil)
	return s
}

// The backlog must outlast a look as that of yekbar doctor, a lost connection and a restart.
func TestAutoDeleteQueueKeepsItsBacklog(t *testing.T) {
	t.Parallel()
	for name, q := range map[string]struct {
		name    string
		durable bool
		risks   []string
	}{
		"durable":          {"", true, []string{"is auto-delete", "x-message-ttl"}},
		"transient":        {"", false, []string{"is transient", "is auto-delete", "x-message-ttl"}},
		"with a long name": {strings.Repeat("q", 200), true, []string{"is auto-delete"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := named(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{Queue: q.name})
			s.declare(t, q.durable, true, amqp.Table{"x-message-ttl": 3_600_000})
			s.publish(t, 1, 200)

			looking := s.source(t)
			wantRisks(t, looking, q.risks...)
			closeInTime(t, looking)

			viaProxy, link := s.through(t)
			receive(t, viaProxy.source(t), 10)
			link.CutAll()

			l := newLedger()
			for _, n := range []int64{20, 200} {
				_, stop := l.work(t, s.source(t), unordered)
				l.await(t, n)
				stop()
			}
		})
	}
}

func TestAutoDeleteQueueInOrder(t *testing.T) {
	t.Parallel()
	twoWorkersKeepTheOrder(t, autoDeleting(t, servers.RabbitMQ(t), singleActive))
}

func TestAutoDeleteQueueOutlastsItsOldConsumer(t *testing.T) {
	t.Parallel()
	s := autoDeleting(t, servers.RabbitMQ(t), rabbitbroker.SourceConfig{})
	leave := s.stranger(t, false)
	source := s.source(t)
	s.publish(t, 1, 2)
	brokersuite.Ack(t, receive(t, source, 1)...)
	leave()
	keepsAConsumer(t, s, source)
}

func TestExpiringQueueKeepsAConsumer(t *testing.T) {
	t.Parallel()
	s := existing(t, servers.RabbitMQ(t), amqp.Table{"x-expires": 600_000}, rabbitbroker.SourceConfig{})
	keepsAConsumer(t, s, s.source(t))
}

// keepsAConsumer does what makes a source cancel its consumer on other queues.
func keepsAConsumer(t *testing.T, s *subscription, source *rabbitbroker.Source) {
	s.publish(t, 1, 200)
	for _, n := range []int{1, 50, 2, 100} {
		brokersuite.Ack(t, receive(t, source, n)...)
	}
	source.GiveBackBuffer()
	s.awaitConsumers(t, 1)
	receive(t, source, 47)
}

func TestSuiteOnExistingQueues(t *testing.T) {
	servers.Long(t)
	server := servers.RabbitMQ(t)
	t.Run("auto-delete", func(t *testing.T) {
		brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
			return autoDeleting(t, server, rabbitbroker.SourceConfig{AckTimeout: rabbitbroker.NoLimit}).fixture()
		})
	})
	t.Run("single_active without the argument", func(t *testing.T) {
		c := singleActive
		c.AckTimeout = rabbitbroker.NoLimit
		brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
			return existing(t, server, quorum(amqp.Table{"x-delivery-limit": 1_000_000_000}), c).fixture()
		})
	})
}

// wantRefusal expects a cure when a source opens, or at its first Receive.
func wantRefusal(t *testing.T, s *subscription, cure string) {
	t.Helper()
	source, err := rabbitbroker.NewSource(t.Context(), s.config)
	if err == nil {
		err = receiveError(t, source)
		closeInTime(t, source)
	}
	if err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), cure) {
		t.Errorf("the start returned %v, want a refusal with %q", err, cure)
	}
}

func TestUnusableQueues(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	wantRefusal(t, existing(t, server, ofType("stream"), rabbitbroker.SourceConfig{}), "bind a quorum queue")
	wantRefusal(t, autoDeleting(t, server, rabbitbroker.SourceConfig{Ensure: true}), "ensure (SourceConfig.Ensure) to false")

	taken := existing(t, server, nil, rabbitbroker.SourceConfig{})
	taken.stranger(t, true)
	wantRefusal(t, taken, "exclusive consumer")

	exclusive := named(t, server, rabbitbroker.SourceConfig{})
	exclusive.onServer(t, func(ch *amqp.Channel) error {
		must.Get(ch.QueueDeclare(exclusive.topic, false, false, true, false, nil))
		wantRefusal(t, exclusive, "use a durable queue")
		return exclusive.delete(ch)
	})
}

// The exchange is auto-delete, so it ends with its last binding.
func TestMissingExchangeOfASource(t *testing.T) {
	t.Parallel()
	exchange := servers.UniqueName("events")
	s := existing(t, servers.RabbitMQ(t), nil, rabbitbroker.SourceConfig{Exchange: exchange})
	s.onServer(t, func(ch *amqp.Channel) error {
		return errors.Join(ch.ExchangeDeclare(exchange, "direct", true, true, false, false, nil), ch.QueueBind(s.topic, s.topic, exchange, false, nil))
	})
	source := s.source(t)
	wantRisks(t, source)

	s.onServer(t, func(ch *amqp.Channel) error { return ch.QueueUnbind(s.topic, s.topic, exchange, nil) })
	wantRisks(t, source, "doesn't exist")

	s.config.Type = rabbitbroker.Classic
	must.Succeed(t, rabbitbroker.EnsureQueue(t.Context(), s.config))
	wantRisks(t, source)
	s.onServer(t, func(ch *amqp.Channel) error { return ch.ExchangeDelete(exchange, false, false) })
}
