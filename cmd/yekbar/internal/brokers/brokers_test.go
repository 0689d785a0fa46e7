package brokers

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

func TestTheNamesThatAWSGivesAQueue(t *testing.T) {
	for raw, want := range map[string]*kind{
		"https://sqs.eu-central-1.amazonaws.com/123456789012/orders":           sqsKind,
		"arn:aws:sqs:eu-central-1:123456789012:orders":                         sqsKind,
		"https://a1.execute-api.eu-central-1.amazonaws.com/123456789012/hooks": webhookKind,
		"https://sqs.partner.example/123456789012/orders":                      webhookKind,
	} {
		if b, err := ParseDestination(raw); err != nil || b.kind != want {
			t.Errorf("%s: %v, %v; want %s", raw, b, err, want.name)
		}
	}
}

func TestARelayCanPublishToEveryKind(t *testing.T) {
	for _, k := range kinds() {
		if destinations[k].open == nil {
			t.Errorf("%s has no publisher", k.name)
		}
	}
}

func TestParse(t *testing.T) {
	for raw, want := range map[string]struct {
		name               string
		canRewind, listens bool
	}{
		"nats://s3cr3t@h/ORDERS/inventory":                 {"NATS JetStream nats://h/ORDERS/inventory", true, false},
		"tls://ada:s3cr3t@h/ORDERS/inventory":              {"NATS JetStream tls://ada@h/ORDERS/inventory", true, false},
		"kafka://h1,h2/orders/inventory":                   {"Kafka kafka://h1,h2/orders/inventory", true, false},
		"amqps://ada:s3cr3t@h?queue=orders":                {"RabbitMQ amqps://ada@h", false, false},
		"redis://ada:s3cr3t@h/orders/inventory":            {"Redis redis://ada@h/orders/inventory", true, false},
		"mqtt://ada:s3cr3t@h/orders?client_id=a":           {"MQTT mqtt://ada@h/orders", false, false},
		"sqs:///orders?password=s3cr3t":                    {"SQS sqs:///orders", false, false},
		"https://:8443/orders?secret=s3cr3t":               {"webhooks https://:8443/…", false, true},
		"sql:postgres://ada:s3cr3t@h/shop?topic=orders":    {`queue "orders" of PostgreSQL postgres://ada@h/shop`, true, false},
		"sql:sqlite:/var/lib/shop.db?topic=orders&keep=1h": {`queue "orders" of SQLite /var/lib/shop.db`, true, false},
	} {
		b, err := Parse(raw)
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}
		if b.String() != want.name || (b.CannotRewind() == "") != want.canRewind || b.Listens() != want.listens {
			t.Errorf("%s: %s, %q, %v", raw, b, b.CannotRewind(), b.Listens())
		}
		if got := b.Clean(errors.New("s3cr3t")).Error(); strings.Contains(raw, "s3cr3t") && strings.Contains(got, "s3cr3t") {
			t.Errorf("%s: %s", raw, got)
		}
	}
	for _, raw := range []string{"", "s3cr3t", "s3cr3t://h", "nats://ada:s3cr3t/x@h", "sql:s3cr3t://h", "sql:postgres://ada:s3cr3t%zz@h"} {
		if _, err := Parse(raw); err == nil || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%q: %v", raw, err)
		}
	}
}

// MakeQueue checks the URL before it connects.
func TestMakeQueueRefusesWrongURLs(t *testing.T) {
	for raw, want := range map[string]string{
		"nats://ada:s3cr3t@127.0.0.1:1/ORDERS":      "without a path",
		"kafka://127.0.0.1:1/orders":                "without a path",
		"redis://127.0.0.1:1/orders":                "without a path",
		"mqtt://127.0.0.1:1/orders":                 "without a path",
		"sqs+http://key:s3cr3t@127.0.0.1:1/orders":  "without a path",
		"http://127.0.0.1/orders":                   "each worker",
		"https://127.0.0.1":                         "each worker",
		"nats://127.0.0.1:1?no=1":                   "unknown option no",
		"amqp://ada:s3cr3t@127.0.0.1:1?no=1":        "unknown option no",
		"redis://ada:s3cr3t@127.0.0.1:1?password=x": "use one",
	} {
		b, err := Parse(raw)
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}
		_, err = b.MakeQueue(t.Context(), Run{Name: "x", Group: "g", Workers: 1})
		var usage *brokerurl.Error
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cr3t") || want != "use one" && !errors.As(err, &usage) {
			t.Errorf("%s: %v", raw, err)
		}
	}
}

// The program opens connections of its own to RabbitMQ, which must reach the queues of its sources.
func TestTheLoginAtRabbitMQ(t *testing.T) {
	for raw, want := range map[string]struct{ vhost, mechanism string }{
		"amqp://ada:s3cr3t@h":               {"/", "PLAIN"},
		"amqp://ada:s3cr3t@h/":              {"/", "PLAIN"},
		"amqp://ada:s3cr3t@h/shop/test":     {"shop/test", "PLAIN"},
		"amqp://:token@h/%2F":               {"/", "PLAIN"},
		"amqps://h/shop?tls_cert=login.pem": {"shop", "EXTERNAL"},
	} {
		u, err := brokerurl.Parse(raw, "amqp", "amqps")
		if err != nil {
			t.Fatal(err)
		}
		got, err := rabbitLogin(u)
		if mechanism := got.SASL[0].Mechanism(); err != nil || got.Vhost != want.vhost || mechanism != want.mechanism {
			t.Errorf("%s: virtual host %q, login %s, error %v; want %+v", raw, got.Vhost, mechanism, err, want)
		}
	}
}

func TestURLs(t *testing.T) {
	for got, want := range map[string]string{
		withPath("kafka://h", "a b", "c"):       "kafka://h/a%20b/c",
		withPath("kafka://h/?x=1", "a"):         "kafka://h/a?x=1",
		withOptions("mqtt://h", "a", "1 2"):     "mqtt://h?a=1+2",
		withOptions("mqtt://h?x=1", "a", "b/c"): "mqtt://h?x=1&a=b%2Fc",
	} {
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

// The format tells for how long a sender of webhooks retries.
func TestSenderRetries(t *testing.T) {
	const day = 24 * time.Hour
	for raw, want := range map[string][2]time.Duration{
		"http://:8080/hooks": {4 * day, 0},
		"http://:8080/hooks?format=stripe&secret_file=/none": {3 * day, 30 * day},
		"http://:8080/hooks?format=stripe&redelivery=5d":     {5 * day, 0},
		"http://:8080/hooks?format=cloudevents":              {0, 0},
	} {
		b, err := Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		if usual, longest := b.SenderRetries(); usual != want[0] || longest != want[1] {
			t.Errorf("%s: %v and %v, want %v", raw, usual, longest, want)
		}
	}
}
