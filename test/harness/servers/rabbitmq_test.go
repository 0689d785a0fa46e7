package servers_test

import (
	"context"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestRabbitMQKeepsItsDataOverAKill also shows that the port mapper beside the
// node ends with it: another one on its port would not start.
func TestRabbitMQKeepsItsDataOverAKill(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := servers.StartRabbitMQ(t, servers.Options{})
	withChannel(t, s.URL(), func(ch *amqp.Channel) {
		for _, queueType := range []string{amqp.QueueTypeClassic, amqp.QueueTypeQuorum} {
			if _, err := ch.QueueDeclare(queueType, true, false, false, false, amqp.Table{amqp.QueueTypeArg: queueType}); err != nil {
				t.Fatal(err)
			}
			if err := ch.Confirm(false); err != nil {
				t.Fatal(err)
			}
			c, err := ch.PublishWithDeferredConfirm("", queueType, true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("x")})
			if err != nil || !c.Wait() {
				t.Fatalf("the message was not confirmed: %v", err)
			}
		}
	})
	family, err := servers.Descendants(s.PID())
	if err != nil {
		t.Fatal(err)
	}
	pids := append(family, s.PID())
	if err := s.RabbitMQSync(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	servers.UntilGone(t, pids...)
	if err := s.Restart(); err != nil {
		t.Fatal(err)
	}
	withChannel(t, s.URL(), func(ch *amqp.Channel) {
		for _, queue := range []string{amqp.QueueTypeClassic, amqp.QueueTypeQuorum} {
			if m, ok, err := ch.Get(queue, true); err != nil || !ok || string(m.Body) != "x" {
				t.Errorf("after the kill the %s queue has the message %q (found: %v), error %v; want the published one", queue, m.Body, ok, err)
			}
		}
	})
	out, err := s.RabbitMQCtl(context.Background(), "list_queues", "name", "type")
	if err != nil || !strings.Contains(out, "quorum\tquorum") {
		t.Errorf("rabbitmqctl printed %q, %v", out, err)
	}
}

func withChannel(t *testing.T, url string, use func(*amqp.Channel)) {
	t.Helper()
	conn, err := amqp.Dial(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // the server may be gone by then
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	use(ch)
}
