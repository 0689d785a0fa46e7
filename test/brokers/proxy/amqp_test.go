package proxy_test

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// If the connection is cut before the server has read a message, the message is not
// in the queue. If only its confirmation is lost, it is.
func TestAMQPPublishing(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		do    proxy.Action
		there bool
	}{
		"cut before":          {proxy.CutBefore, false},
		"cut after the reply": {proxy.CutAfterReply, true},
	} {
		t.Run(name, func(t *testing.T) {
			direct, queue := servers.RabbitMQ(t), servers.UniqueName("q")
			ctx := within(t, bound)
			safe := amqpChannel(t, direct)
			_, err := safe.QueueDeclare(queue, false, false, false, false, nil)
			ok(t, err)
			t.Cleanup(func() {
				_, err := safe.QueueDelete(queue, false, false, false)
				ok(t, err)
			})

			p := proxy.Start(t, direct)
			ch := amqpChannel(t, p.URL())
			ok(t, ch.Confirm(false))
			fault := p.Arm(proxy.Fault{On: proxy.Contains("basic.publish"), Do: test.do})
			if c, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{Body: []byte("x")}); err == nil && c.Wait() {
				t.Error("the client got a confirmation, want the connection cut before it")
			}
			ok(t, fault.Wait(ctx))
			_, there, err := safe.Get(queue, true)
			ok(t, err)
			if there != test.there {
				t.Errorf("the message is in the queue: %v, want %v", there, test.there)
			}
		})
	}
}

func amqpChannel(t *testing.T, url string) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(url)
	ok(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // most connections are cut before, so it fails
	ch, err := conn.Channel()
	ok(t, err)
	return ch
}
