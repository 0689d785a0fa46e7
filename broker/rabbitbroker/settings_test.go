package rabbitbroker

import (
	"reflect"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file has what depends on the server's version, also for versions that the tests
// can't start. test/brokers/rabbit has the rest.

func TestArguments(t *testing.T) {
	c := SourceConfig{
		Queue: "orders", SingleActive: true, DeliveryLimit: NoLimit, AckTimeout: time.Minute, DeadLetterExchange: "dlx",
		Arguments: map[string]any{"x-overflow": "drop-head"},
	}
	c.setDefaults()
	want := amqp.Table{
		"x-queue-type": "quorum", "x-single-active-consumer": true, "x-dead-letter-exchange": "dlx", "x-dead-letter-strategy": "at-least-once", "x-overflow": "drop-head",
		"x-delivery-limit": int64(1_000_000_000),
	}
	if got := c.queueArguments(3, 10); !reflect.DeepEqual(got, want) {
		t.Errorf("3.10: %v", got)
	}
	want["x-consumer-timeout"] = int64(60_000)
	if got := c.queueArguments(4, 0); !reflect.DeepEqual(got, want) {
		t.Errorf("4.0: %v", got)
	}
	c.DeliveryLimit = 0
	if got := c.queueArguments(4, 0)["x-delivery-limit"]; got != nil {
		t.Errorf("with a dead-letter exchange the limit is %v, want the server's", got)
	}
}

// Since 4.3 a consumer of a quorum queue has its own timeout, and a classic queue has none.
func TestTimeoutArguments(t *testing.T) {
	for _, test := range []struct {
		queueType       QueueType
		minor           int
		queue, consumer bool
	}{{Quorum, 2, true, false}, {Classic, 2, true, false}, {Quorum, 3, true, true}, {Classic, 3, false, false}} {
		c := SourceConfig{Type: test.queueType, DeliveryLimit: NoLimit, AckTimeout: 2 * time.Hour}
		queue, consumer := c.queueArguments(4, test.minor), c.consumerArguments(4, test.minor)
		if has := func(args amqp.Table) bool { return args["x-consumer-timeout"] == int64(7_200_000) }; has(queue) != test.queue || has(consumer) != test.consumer {
			t.Errorf("%s on 4.%d: the queue gets %v, the consumer %v", test.queueType, test.minor, queue, consumer)
		}
		// 4.3.2 compares the timeout of an existing queue.
		other := queueSettings{major: 4, minor: test.minor, args: amqp.Table{"x-consumer-timeout": int64(60_000)}}
		if unmet := c.unmet(queue, other); !c.tolerates("x-consumer-timeout") || len(unmet) > 0 {
			t.Errorf("%s on 4.%d: another timeout is refused, or %v is logged", test.queueType, test.minor, unmet)
		}
	}
}

func TestDeliveryLimit(t *testing.T) {
	for _, test := range []struct {
		major      int
		argument   any
		c          SourceConfig
		deliveries int    // Capabilities.MaxAttempts
		risk       string // a part of its text and repair
	}{
		{3, nil, SourceConfig{}, 0, ""},
		{3, nil, SourceConfig{Ensure: true, DeliveryLimit: 30}, 0, ""},
		{3, int64(-1), SourceConfig{}, 1, "can't raise"},
		{4, int64(-1), SourceConfig{}, 0, ""},
		{4, nil, SourceConfig{}, 21, "assumed"},
		{4, nil, SourceConfig{Ensure: true, DeliveryLimit: NoLimit}, 21, "assumed"},
		{4, nil, SourceConfig{DeliveryLimit: NoLimit}, 0, ""},
		{4, nil, SourceConfig{DeliveryLimit: 30}, 31, "set_policy"},
		{4, int64(unreachableLimit), SourceConfig{}, 0, ""},
		{4, int64(unreachableLimit), SourceConfig{DeliveryLimit: 30}, 31, "set_policy"},
		{4, int64(50), SourceConfig{DeliveryLimit: NoLimit}, 51, "can't raise"},
		{4, int64(50), SourceConfig{DeliveryLimit: 60}, 51, "can't raise"},
	} {
		q := queueSettings{major: test.major, args: amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": test.argument}}
		test.c.setDefaults()
		var said string
		for _, r := range test.c.risks(q) {
			said += r.Text + r.Mend
		}
		if got := test.c.capabilities(q).MaxAttempts; got != test.deliveries || !strings.Contains(said, test.risk) || test.risk == "" && said != "" {
			t.Errorf("%d.0, argument %v, DeliveryLimit %d, Ensure %v: %d deliveries and the risk %q, want %d and %q",
				test.major, test.argument, test.c.DeliveryLimit, test.c.Ensure, got, said, test.deliveries, test.risk)
		}
	}
}

func TestServerCount(t *testing.T) {
	for _, test := range []struct {
		name        string
		minor       int
		redelivered bool
		headers     amqp.Table
		want        int
	}{
		{"a publisher's headers", 3, false, amqp.Table{headerDeliveryCount: int64(7), headerAcquiredCount: int64(7)}, 1},
		{"a publisher's header before 4.3", 2, true, amqp.Table{headerDeliveryCount: int64(2), headerAcquiredCount: int64(7)}, 3},
		{"given back on 4.3", 3, true, amqp.Table{headerAcquiredCount: int64(1)}, 2},
		{"given back and lost on 4.3", 3, true, amqp.Table{headerDeliveryCount: int64(2), headerAcquiredCount: int64(5)}, 6},
		{"a classic queue", 2, true, nil, 0},
	} {
		if got := serverCount(&amqp.Delivery{Redelivered: test.redelivered, Headers: test.headers}, 4, test.minor); got != test.want {
			t.Errorf("%s: %d, want %d", test.name, got, test.want)
		}
	}
}
