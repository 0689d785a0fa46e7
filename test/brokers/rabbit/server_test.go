package rabbit_test

import (
	"errors"
	"fmt"
	"log/slog"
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

// TestServerOfItsOwn has the tests that change a server. They share one, because a start
// takes seconds.
func TestServerOfItsOwn(t *testing.T) {
	t.Parallel()
	const limit = 100_000
	server := servers.StartRabbitMQ(t, servers.Options{Settings: map[string]string{"max_message_size": fmt.Sprint(limit)}})
	t.Run("size limit", func(t *testing.T) { sizeLimit(t, server, limit) })
	t.Run("cancelled consumer", func(t *testing.T) { cancelledConsumer(t, server) })
	t.Run("few rights", func(t *testing.T) { fewRights(t, server) })
	t.Run("refusals", func(t *testing.T) { refusals(t, server) })
	shortenAckTimeout(t, server, time.Second)
	t.Run("timeout", func(t *testing.T) { shorterTimeout(t, server) })
	t.Run("timeouts of a single active consumer", func(t *testing.T) { timeoutsKeepTheOrder(t, server) })
}

// wantLost waits until a delivery is lost without an outage. It must be delivered again.
func wantLost(t testing.TB, s broker.Source, d broker.Delivery) {
	t.Helper()
	select {
	case <-d.Lost():
	case <-time.After(waitLimit):
		t.Fatal("Lost is not closed")
	}
	if err := d.Ack(t.Context()); !errors.Is(err, broker.ErrLost) || errors.Is(err, broker.ErrOutage) {
		t.Errorf("the late Ack returned %v, want ErrLost", err)
	}
	again := receive(t, s, 1)[0]
	if n, redelivered := again.Attempt(); n < 2 || !redelivered || brokersuite.ID(t, again) != brokersuite.ID(t, d) {
		t.Errorf("%s was delivered with the attempt %d, want %s again", brokersuite.ID(t, again), n, brokersuite.ID(t, d))
	}
	brokersuite.Ack(t, again)
}

// cancelledConsumer makes the server cancel consumers and keep their channels open, as
// RabbitMQ 4.3 does after a timeout.
func cancelledConsumer(t *testing.T, server *servers.Server) {
	t.Helper()
	held := map[broker.Source]broker.Delivery{}
	for _, single := range []bool{false, true} {
		s := subscribe(t, server.URL(), rabbitbroker.SourceConfig{SingleActive: single})
		p := s.publisher(t)
		if err := p.Publish(t.Context(), messages(s.topic, 1, 1)); err != nil {
			t.Fatal(err)
		}
		closeInTime(t, p)
		source := s.source(t)
		held[source] = receive(t, source, 1)[0]
	}
	ctl(t, server, "eval", `[rabbit_channel:send_command(C, {'basic.cancel', <<"yekbar-1">>, true}) || C <- rabbit_channel:list()].`)
	for source, d := range held {
		wantLost(t, source, d)
	}
}

// addUser returns the Erlang expressions that add a user whose password is its name. One
// call of rabbitmqctl for each would take seconds.
func addUser(name, configure, write, read string) string {
	return fmt.Sprintf(`rabbit_auth_backend_internal:add_user(<<%q>>, <<%[1]q>>, <<"test">>), %s`, name, setRights(name, configure, write, read))
}

func setRights(name, configure, write, read string) string {
	return fmt.Sprintf(`ok = rabbit_auth_backend_internal:set_permissions(<<%q>>, <<"/">>, <<%q>>, <<%q>>, <<%q>>, <<"test">>)`, name, configure, write, read)
}

// fewRights has a user that may only read, and publish with one routing key.
func fewRights(t *testing.T, server *servers.Server) {
	t.Helper()
	s := subscribe(t, server.URL(), rabbitbroker.SourceConfig{Exchange: "amq.topic", ExchangeType: "topic", Keys: []string{"permitted"}})
	secret := subscribe(t, server.URL(), rabbitbroker.SourceConfig{Queue: "secret"})
	ctl(t, server, "eval", addUser("reader", "^$", "^amq.topic$", "^orders")+
		`, rabbit_auth_backend_internal:set_topic_permissions(<<"reader">>, <<"/">>, <<"amq.topic">>, <<"^permitted$">>, <<".*">>, <<"test">>).`)
	s.config.Connection.Credentials = rabbitbroker.Login("reader", "reader")

	// One refused message fails no other, and costs no attempt.
	ms := messages("permitted", 1, 20)
	ms[5].Topic = "refused"
	p := publisher(t, rabbitbroker.PublisherConfig{Connection: s.config.Connection, Exchange: "amq.topic", Window: 4})
	wantFailed(t, p.Publish(t.Context(), ms), broker.ErrOutage, 5)

	source := s.source(t)
	if atLeast(t, s.url, 4, 0) {
		wantRisks(t, source, "needs the right to configure")
	}
	brokersuite.Ack(t, receive(t, source, 1)...)
	closeInTime(t, source)

	// Since 4.2.6 a passive declaration needs the rights of an active one. An error must
	// then show when the source starts a consumer.
	s, link := s.through(t)
	link.Watch(func(m proxy.Message) {
		if bits := passiveBit(m); bits != nil {
			*bits &^= 1
		}
	})
	brokersuite.Ack(t, receive(t, s.source(t), 1)...)
	for _, s.config.Queue = range []string{secret.topic, servers.UniqueName("orders")} {
		if err := receiveError(t, s.source(t)); !errors.As(err, new(*amqp.Error)) || errors.Is(err, broker.ErrOutage) {
			t.Errorf("Receive from %s, which has never worked, returned %v", s.config.Queue, err)
		}
	}
}

// refusals makes the server refuse each step of connecting. For a source that has worked
// before, that is an outage. For a new one, a person must act.
func refusals(t *testing.T, server *servers.Server) {
	t.Helper()
	steps := map[string]string{
		"vhost":   `ok = rabbit_auth_backend_internal:clear_permissions(<<"vhost">>, <<"/">>, <<"test">>)`,
		"declare": setRights("declare", "^$", ".*", ".*"),
		"consume": setRights("consume", ".*", ".*", "^$"),
	}
	var add, refuse, mend []string
	for user, step := range steps {
		add, refuse, mend = append(add, addUser(user, ".*", ".*", ".*")), append(refuse, step), append(mend, setRights(user, ".*", ".*", ".*"))
	}
	ctl(t, server, "eval", strings.Join(add, ", ")+".")
	queues, links, sources := map[string]*subscription{}, map[string]*proxy.Proxy{}, map[string]broker.Source{}
	for user := range steps {
		s := subscribe(t, server.URL(), rabbitbroker.SourceConfig{Ensure: true})
		s.publish(t, 1, 1)
		s.config.Connection.Credentials = rabbitbroker.Login(user, user)
		queues[user], links[user] = s.through(t)
		sources[user] = queues[user].source(t)
		receive(t, sources[user], 1)
	}
	ctl(t, server, "eval", strings.Join(refuse, ", ")+".")
	for user, source := range sources {
		links[user].CutAll()
		for range 2 {
			if err := receiveError(t, source); !errors.Is(err, broker.ErrOutage) {
				t.Errorf("%s is refused: Receive returned %v, want an outage", user, err)
			}
		}
	}
	_, sourceErr := rabbitbroker.NewSource(t.Context(), queues["vhost"].config)
	_, publisherErr := rabbitbroker.NewPublisher(t.Context(), rabbitbroker.PublisherConfig{Connection: queues["vhost"].config.Connection})
	_, ensureErr := rabbitbroker.NewSource(t.Context(), queues["declare"].config)
	for _, err := range []error{sourceErr, publisherErr, ensureErr} {
		if err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "rabbitmqctl list_") {
			t.Errorf("a refused start returned %v, want advice and no outage", err)
		}
	}
	ctl(t, server, "eval", strings.Join(mend, ", ")+".")
	for _, source := range sources {
		brokersuite.Ack(t, receive(t, source, 1)...)
	}
}

// shorterTimeout has a server with a shorter consumer_timeout than the source's. It tells
// that only when a delivery is too late.
func shorterTimeout(t *testing.T, server *servers.Server) {
	t.Helper()
	var log brokersuite.Log
	s := subscribe(t, server.URL(), rabbitbroker.SourceConfig{Logger: log.Logger()})
	s.publish(t, 1, 1)
	source := s.source(t)
	wantLost(t, source, receive(t, source, 1)[0])
	closeInTime(t, source)
	if got := log.String(); !strings.Contains(got, "30m0s") || !strings.Contains(got, "1000 ms") {
		t.Errorf("logged %q, want both timeouts", got)
	}
}

// timeoutsKeepTheOrder receives like a worker whose database is unavailable: one message,
// until the server takes it back. A source that prefetched only this one would get the
// second message next.
func timeoutsKeepTheOrder(t *testing.T, server *servers.Server) {
	t.Helper()
	s := subscribe(t, server.URL(), rabbitbroker.SourceConfig{SingleActive: true, Logger: slog.New(slog.DiscardHandler)})
	s.publish(t, 1, 10)
	source := s.source(t)
	for range 2 {
		<-receive(t, source, 1)[0].Lost()
	}
	for i, d := range receive(t, source, 10) {
		if n, _ := d.Attempt(); n != 3 || brokersuite.ID(t, d) != fmt.Sprint("m-", i+1) {
			t.Errorf("delivery %d is %s with the attempt %d, want m-%[1]d with 3", i+1, brokersuite.ID(t, d), n)
		}
	}
}
