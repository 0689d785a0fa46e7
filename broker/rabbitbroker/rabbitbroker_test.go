package rabbitbroker

import (
	"bytes"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

func TestSourceURL(t *testing.T) {
	const base = "amqp://ada:s3cr3t@a:1,b/%2Fshop?queue=orders&"
	_, c, err := parseSourceURL(base + "ensure=true&type=classic&single_active=true&prefetch=7&many_topics=true&exchange=shop&exchange_type=topic&keys=a,b.*" +
		"&ack_timeout=none&dead_letter_exchange=dlx&dead_letter_key=dead&arguments=x-max-length:10,x-queue-mode:lazy,x-a:true&heartbeat=3s&name=me")
	if err != nil {
		t.Fatal(err)
	}
	if user, password, err := c.Connection.Credentials(); user != "ada" || password != "s3cr3t" || err != nil {
		t.Errorf("credentials are %q, %q, %v", user, password, err)
	}
	c.Connection.Credentials = nil
	want := SourceConfig{
		Connection: ConnectionConfig{Hosts: []string{"a:1", "b:5672"}, VHost: "/shop", Heartbeat: 3 * time.Second, Name: "me"},
		Queue:      "orders", Type: Classic, Ensure: true, Exchange: "shop", ExchangeType: "topic", Keys: []string{"a", "b.*"}, ManyTopics: true,
		SingleActive: true, Prefetch: 7, AckTimeout: NoLimit, DeadLetterExchange: "dlx", DeadLetterKey: "dead",
		Arguments: map[string]any{"x-max-length": int64(10), "x-queue-mode": "lazy", "x-a": true},
	}
	if !reflect.DeepEqual(c, want) {
		t.Errorf("read %+v\nwant %+v", c, want)
	}
	if _, c, err := parseSourceURL("amqps://ada:s3cr3t@a?queue=orders&delivery_limit=30"); err != nil || c.Connection.TLS == nil || c.Connection.Hosts[0] != "a:5671" || c.DeliveryLimit != 30 {
		t.Errorf("read %+v, %v", c, err)
	}
	for raw, problem := range map[string]string{
		"amqp://ada:s3cr3t@a":                           "name the queue",
		base + "typ=classic":                            "did you mean type",
		base + "type=stream":                            "quorum, classic",
		base + "dead_letter_exchange=x":                 "ensure=true",
		base + "ensure=true&arguments=x":                "NAME:VALUE",
		base + "type=classic&delivery_limit=3":          "classic queue has none",
		base + "ack_timeout=never":                      "duration",
		base + "keys=a":                                 "without Exchange",
		"amqp://a?queue=orders":                         "has no user",
		"amqp://ada:s3cr3t@a?queue=orders&tls_ca=x.pem": "encrypt",
		"nats://a": "amqp://",
	} {
		_, _, err := parseSourceURL(raw)
		if err == nil || !strings.Contains(err.Error(), problem) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%s: %v, want one with %q", raw, err, problem)
		}
	}
}

func TestURLsMeanTheSameAsForTheClientLibrary(t *testing.T) {
	for _, raw := range []string{
		"amqp://ada:s3cr3t@a", "amqps://ada:s3cr3t@a", "amqp://ada:s3cr3t@[::1]", "amqp://a%40b:s%2F+3@a:1", "amqp://:token@a",
		"amqp://ada:s3cr3t@a/", "amqp://ada:s3cr3t@a//", "amqp://ada:s3cr3t@a/%2f", "amqp://ada:s3cr3t@a//shop",
		"amqp://ada:s3cr3t@a/shop/eu", "amqp://ada:s3cr3t@a/shop/", "amqp://ada:s3cr3t@a/a+b%20c%252F",
	} {
		want, err := amqp.ParseURI(raw)
		if err != nil {
			t.Fatal(err)
		}
		_, c, err := parsePublisherURL(raw + "?heartbeat=30")
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}

		c.setDefaults()
		got := c.Connection
		user, password, _ := got.Credentials()
		sameLogin := user == want.Username && password == want.Password
		samePlace := got.Hosts[0] == net.JoinHostPort(want.Host, strconv.Itoa(want.Port)) && got.VHost == want.Vhost
		if !sameLogin || !samePlace || got.Heartbeat != 30*time.Second {
			t.Errorf("%s: read %q, %q and %+v, want %#v", raw, user, password, got, want)
		}
	}
}

func TestPublisherURL(t *testing.T) {
	_, c, err := parsePublisherURL("amqp://ada:s3cr3t@a?exchange=shop&window=5&confirm_timeout=2s&max_message_size=1MiB")
	c.Connection.Credentials = nil
	want := PublisherConfig{
		Connection: ConnectionConfig{Hosts: []string{"a:5672"}, Heartbeat: defaultHeartbeat, Name: "yekbar"},
		Exchange:   "shop", Window: 5, ConfirmTimeout: 2 * time.Second, MaxMessageSize: 1 << 20,
	}
	if err != nil || !reflect.DeepEqual(c, want) {
		t.Errorf("read %+v, %v\nwant %+v", c, err, want)
	}
	if _, _, err := parsePublisherURL("amqp://ada:s3cr3t@a?queue=orders"); err == nil || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("an option of sources: %v", err)
	}
}

func TestValidateReportsAll(t *testing.T) {
	c := SourceConfig{
		Connection: ConnectionConfig{Hosts: []string{"a"}, Heartbeat: time.Millisecond}, Type: "stream", ExchangeType: "x", Prefetch: -1,
		DeliveryLimit: -2, AckTimeout: -5, DeadLetterKey: "x",
	}
	err := c.Validate()
	for _, field := range []string{"Hosts", "Credentials", "Heartbeat", "Queue", "Type", "ExchangeType", "Prefetch", "DeliveryLimit", "AckTimeout", "DeadLetterKey"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%s is missing in %v", field, err)
		}
	}
}

func TestCapabilities(t *testing.T) {
	of := func(c SourceConfig, major, minor int) broker.Capabilities {
		c.Queue = "orders"
		c.setDefaults()
		return c.capabilities(queueSettings{major: major, minor: minor, args: amqp.Table{"x-queue-type": string(c.Type)}})
	}
	want := broker.Capabilities{Counts: true, MarksRepeats: true, Lease: 30 * time.Minute, Subscription: "rabbitmq %2F/orders"}
	if got := of(SourceConfig{}, 3, 10); got != want {
		t.Errorf("a quorum queue of 3.10: %+v", got)
	}
	want.MaxAttempts = 21
	if got := of(SourceConfig{}, 4, 2); got != want {
		t.Errorf("a quorum queue of 4.2: %+v", got)
	}
	if got := of(SourceConfig{}, 4, 3); got != want {
		t.Errorf("a quorum queue of 4.3: %+v", got)
	}
	if got := of(SourceConfig{DeliveryLimit: NoLimit, AckTimeout: NoLimit}, 4, 2); got.MaxAttempts != 0 || got.Lease != 0 {
		t.Errorf("without limits: %+v", got)
	}
	if got := of(SourceConfig{Type: Classic, SingleActive: true}, 4, 2); got.Counts || got.MaxAttempts != 0 || !got.KeyAffinity || got.Order != broker.Total {
		t.Errorf("a single active consumer of a classic queue: %+v", got)
	}
	for _, test := range []struct {
		c    SourceConfig
		many bool
	}{
		{SourceConfig{Exchange: "x", Keys: []string{"a"}}, false},
		{SourceConfig{Exchange: "x", Keys: []string{"a", "b"}}, true},
		{SourceConfig{Exchange: "x", ExchangeType: "topic", Keys: []string{"a.#"}}, true},
		{SourceConfig{Exchange: "x", ExchangeType: "topic", Keys: []string{"a.b"}}, false},
		{SourceConfig{Exchange: "x", ExchangeType: "fanout"}, true},
		{SourceConfig{ManyTopics: true}, true},
	} {
		if got := of(test.c, 3, 10); got.ManyTopics != test.many {
			t.Errorf("%+v: many topics is %v", test.c, got.ManyTopics)
		}
	}
}

// asDelivery returns the delivery that the server would make of a published
// message.
func asDelivery(p *amqp.Publishing, key string) *amqp.Delivery {
	return &amqp.Delivery{
		RoutingKey: key, Headers: p.Headers, Body: p.Body, ContentType: p.ContentType, ContentEncoding: p.ContentEncoding, DeliveryMode: p.DeliveryMode,
		Priority: p.Priority, CorrelationId: p.CorrelationId, ReplyTo: p.ReplyTo, Expiration: p.Expiration, MessageId: p.MessageId, Timestamp: p.Timestamp,
		Type: p.Type, AppId: p.AppId,
	}
}

func TestPropertiesRoundTrip(t *testing.T) {
	m := &yekbar.Message{ID: "m-1", Topic: "orders", Payload: []byte("x")}
	for _, name := range []string{contentType, "amqp:content-encoding", "amqp:correlation-id", "amqp:reply-to", "amqp:type", "amqp:app-id"} {
		m.Header.Add(name, "value of "+name)
	}
	m.Header.Add("amqp:priority", "9")
	m.Header.Add("amqp:expiration", "60000")
	m.Header.Add("amqp:timestamp", "2026-02-03T04:05:06Z")
	m.Header.Add("a", "\xff\x00")
	m.Header.Add("a", "")
	m.Header.Add("content-encoding", "a header, not the property")
	p, err := encode(m)
	if err != nil {
		t.Fatal(err)
	}
	if p.DeliveryMode != amqp.Persistent || p.MessageId != "m-1" || p.ReplyTo != "value of amqp:reply-to" || p.Headers["content-encoding"] != "a header, not the property" {
		t.Errorf("published %+v", p)
	}
	got, err := decode(asDelivery(p, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range m.Header {
		if !slices.EqualFunc(got.Header.Values(f.Name), m.Header.Values(f.Name), bytes.Equal) {
			t.Errorf("header %q is %q, want %q", f.Name, got.Header.Values(f.Name), m.Header.Values(f.Name))
		}
	}
	// Forward the message: only the fields that replace properties may differ.
	p2, err := encode(got)
	delete(p2.Headers, "cloudEvents:type")
	delete(p2.Headers, "cloudEvents:time")
	if err != nil || !reflect.DeepEqual(p, p2) {
		t.Errorf("forwarded as %+v, %v\nwant %+v", p2, err, p)
	}
}

func TestRefusedHeaders(t *testing.T) {
	for _, f := range []yekbar.HeaderField{
		{Name: ""}, {Name: strings.Repeat("n", 256)}, {Name: "CC", Value: []byte("other")}, {Name: "BCC", Value: []byte("other")},
		{Name: "amqp:nonsense"}, {Name: "amqp:priority", Value: []byte("256")}, {Name: "amqp:expiration", Value: []byte("-1")},
		{Name: "amqp:timestamp", Value: []byte("now")}, {Name: "amqp:reply-to", Value: make([]byte, 256)}, {Name: "amqp:reply-to"},
	} {
		if p, err := encode(&yekbar.Message{ID: "m-1", Topic: "orders", Header: yekbar.Header{f}}); err == nil {
			t.Errorf("%q was accepted: %+v", f.Name, p)
		}
	}
	twice := yekbar.Header{{Name: "amqp:type", Value: []byte("a")}, {Name: "amqp:type", Value: []byte("b")}}
	if _, err := encode(&yekbar.Message{ID: "m-1", Topic: "orders", Header: twice}); err == nil {
		t.Error("a property with two values was accepted")
	}
	for _, topic := range []string{"", strings.Repeat("k", 256)} {
		if _, err := encode(&yekbar.Message{ID: "m-1", Topic: topic}); err == nil {
			t.Errorf("a topic of %d bytes was accepted", len(topic))
		}
	}
}

// The message was copied, dead-lettered and signed with its sender's name. It can
// be forwarded.
func TestForwardLeavesOutServerHeaders(t *testing.T) {
	m, err := decode(&amqp.Delivery{RoutingKey: "orders", MessageId: "m-1", UserId: "ada", Body: []byte("x"),
		Headers: amqp.Table{"CC": []any{"other"}, "x-death": []any{amqp.Table{"count": int64(1)}}, "x-first-death-queue": "q", "trace": "a"}})
	if err != nil || m.Header.Get("x-death") == "" || m.Header.Get("amqp:user-id") != "ada" {
		t.Fatalf("decoded %+v, %v", m, err)
	}
	p, err := encode(m)
	want := amqp.Table{"cloudEvents:id": "m-1", "trace": "a"}
	if err != nil || p.UserId != "" || !reflect.DeepEqual(p.Headers, want) {
		t.Errorf("forwarded as %+v, %v; want the headers %v", p, err, want)
	}
}

func TestMessagesOfOtherPublishers(t *testing.T) {
	at := time.Date(2026, 2, 3, 4, 5, 6, 0, time.UTC)
	d := &amqp.Delivery{
		RoutingKey: "placed", MessageId: "m-1", Type: "order", Timestamp: at, Body: []byte("x"),
		Headers: amqp.Table{
			headerDeliveryCount: int64(3), "n": int32(-7), "b": true, "f": 1.5, "d": amqp.Decimal{Scale: 2, Value: -5}, "t": at, "none": nil, "bytes": []byte{0xff},
			"list": []any{"a", int8(2), amqp.Table{"k": "v", "raw": "\xff", "at": at, "n": int64(1)}},
		},
	}
	m, err := decode(d)
	if err != nil || m.ID != "m-1" || m.Type != "order" || !m.Time.Equal(at) || m.Topic != "placed" {
		t.Fatalf("decoded %+v, %v", m, err)
	}
	for name, want := range map[string][]string{
		"n": {"-7"}, "b": {"true"}, "f": {"1.5"}, "d": {"-0.05"}, "t": {"2026-02-03T04:05:06Z"}, "none": {""}, "bytes": {"\xff"},
		"list": {"a", "2", `{"at":"2026-02-03T04:05:06Z","k":"v","n":1,"raw":"/w=="}`}, messageID: {"m-1"}, headerDeliveryCount: nil,
	} {
		var got []string
		for _, v := range m.Header.Values(name) {
			got = append(got, string(v))
		}
		if !slices.Equal(got, want) {
			t.Errorf("header %q is %q, want %q", name, got, want)
		}
	}
	// CloudEvents attributes take precedence over properties. Two attributes of the
	// same name may not contradict each other.
	d.Headers = amqp.Table{"cloudEvents_id": "e-1", "cloudEvents_type": "placed"}
	if m, err := decode(d); err != nil || m.ID != "e-1" || m.Type != "placed" {
		t.Errorf("decoded %+v, %v", m, err)
	}
	d.Headers["cloudEvents:id"] = "e-2"
	if m, err := decode(d); err == nil {
		t.Errorf("two IDs: %+v", m)
	}
	d = &amqp.Delivery{ContentType: "application/cloudevents+json; charset=utf-8", MessageId: "m-1", Body: []byte(`{"specversion":"1.0","id":"e-3","source":"/s","type":"t","data":1}`)}
	if m, err := decode(d); err != nil || m.ID != "e-3" || string(m.Payload) != "1" {
		t.Errorf("structured: %+v, %v", m, err)
	}
}

func FuzzHeaders(f *testing.F) {
	f.Add("a", "b", []byte("x"), []byte{0xff})
	f.Add("content-type", "content-type", []byte("text/plain"), []byte(""))
	f.Add("amqp:priority", "amqp:priority", []byte("1"), []byte("2"))
	f.Add("a", "amqp:priority", []byte("x"), []byte("0"))
	f.Fuzz(func(t *testing.T, name1, name2 string, value1, value2 []byte) {
		m := &yekbar.Message{ID: "m-1", Topic: "orders", Header: yekbar.Header{{Name: name1, Value: value1}, {Name: name2, Value: value2}}}
		p, err := encode(m)
		if err != nil {
			return
		}
		got, err := decode(asDelivery(p, "orders"))
		if err != nil {
			return // for example a content type for which the payload must be an event
		}
		for _, h := range m.Header {
			if binding.Owns(h.Name) || h.Name == messageID || strings.HasPrefix(string(value1), "application/cloudevents") || strings.HasPrefix(string(value2), "application/cloudevents") {
				continue
			}
			// A priority travels as a number. It loses leading zeros, and 0 is the same as none.
			if h.Name == "amqp:priority" && bytes.HasPrefix(m.Header.Values(h.Name)[0], []byte("0")) {
				continue
			}
			if !slices.EqualFunc(got.Header.Values(h.Name), m.Header.Values(h.Name), bytes.Equal) {
				t.Fatalf("header %q is %q, want %q", h.Name, got.Header.Values(h.Name), m.Header.Values(h.Name))
			}
		}
	})
}

func TestManyValuesOfAHeaderAreEncodedInLinearTime(t *testing.T) {
	const n = 2000
	m := &yekbar.Message{Topic: "orders"}
	for range n {
		m.Header.Add("content-type", "a")
	}
	if allocations := testing.AllocsPerRun(1, func() { _, _ = encode(m) }); allocations > 8*n {
		t.Errorf("%d values took %.0f allocations", n, allocations)
	}
}
