package natsbroker

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/yekbar-go/yekbar"
)

func TestEncodeRefusesMessagesThatNATSWouldChange(t *testing.T) {
	p := &Publisher{}
	for _, test := range []struct {
		name string
		m    yekbar.Message
		want string
	}{
		{"line break", yekbar.Message{Topic: "a", Header: yekbar.Header{{Name: "x", Value: []byte("a\nb")}}}, "line break"},
		{"leading space", yekbar.Message{Topic: "a", Header: yekbar.Header{{Name: "x", Value: []byte(" a")}}}, "begins or ends"},
		{"colon in a name", yekbar.Message{Topic: "a", Header: yekbar.Header{{Name: "x:y"}}}, "its name"},
		{"wildcard", yekbar.Message{Topic: "a.*"}, "not a subject"},
		{"no topic", yekbar.Message{}, "not a subject"},
		{"not UTF-8", yekbar.Message{Topic: "a", ID: "\xff"}, "UTF-8"},
		{"looks like a status", yekbar.Message{Topic: "a", Header: yekbar.Header{{Name: "Status", Value: []byte("100")}}}, "Status"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if _, err := p.encode(&test.m); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("encode returned %v, want an error with %q", err, test.want)
			}
		})
	}
}

func TestMsgIDHeader(t *testing.T) {
	for _, test := range []struct {
		name    string
		repeats bool
		m       yekbar.Message
		wanted  bool
	}{
		{"an ID", false, yekbar.Message{Topic: "orders", ID: "m-1", Source: "/shop"}, true},
		{"an ID that no header can carry", false, yekbar.Message{Topic: "orders", ID: "a\nb"}, true},
		{"no ID", false, yekbar.Message{Topic: "orders"}, false},
		{"AcceptRepeats", true, yekbar.Message{Topic: "orders", ID: "m-1"}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := &Publisher{config: PublisherConfig{AcceptRepeats: test.repeats}}
			msg, err := p.encode(&test.m)
			if err != nil {
				t.Fatal(err)
			}
			if got := msg.Header.Get(msgIDHeader); (got != "") != test.wanted {
				t.Errorf("%s is %q; want one: %v", msgIDHeader, got, test.wanted)
			}
		})
	}
}

// received returns a message as the client library delivers it.
func received(h nats.Header, data string) *nats.Msg {
	return &nats.Msg{Subject: "orders", Header: h, Data: []byte(data)}
}

func TestDecodeID(t *testing.T) {
	const structured = "application/cloudevents+json"
	for _, test := range []struct {
		name   string
		header nats.Header
		data   string
		source string
		id     string
		fails  bool
	}{
		{"ce-id before Nats-Msg-Id", nats.Header{"ce-id": {"m-1"}, "ce-source": {"/s"}, "Nats-Msg-Id": {"other"}}, "", "/s", "m-1", false},
		{"only Nats-Msg-Id", nats.Header{"Nats-Msg-Id": {"m-1"}}, "", "", "m-1", false},
		{"nats-msg-id in lower case is another header", nats.Header{"nats-msg-id": {"m-1"}}, "", "", "", false},
		{"no ID", nil, `{"id":"m-1"}`, "", "", false},
		{"two values of Nats-Msg-Id", nats.Header{"Nats-Msg-Id": {"m-1", "m-2"}}, "", "", "", true},
		{"two values of ce-id", nats.Header{"ce-id": {"m-1", "m-2"}}, "", "", "", true},
		{"structured", nats.Header{"Content-Type": {structured}, "Nats-Msg-Id": {"other"}}, `{"specversion":"1.0","id":"m-1","source":"/s","type":"t","data":{}}`, "/s", "m-1", false},
		{"structured without ID", nats.Header{"content-type": {structured}, "Nats-Msg-Id": {"other"}}, `{"specversion":"1.0"}`, "", "", false},
		{"structured with broken JSON", nats.Header{"content-type": {structured}}, `{`, "", "", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			m, err := new(SourceConfig).decode(received(test.header, test.data))
			if test.fails {
				if err == nil || m != nil {
					t.Errorf("decoded %+v", m)
				}
				return
			}
			if err != nil || m.Source != test.source || m.ID != test.id {
				t.Errorf("decoded %+v, %v", m, err)
			}
		})
	}
}

func TestRawIsSorted(t *testing.T) {
	msg := received(nats.Header{"b": {"2", "1"}, "a": {"3"}, "c": {""}}, "x")
	for range 20 {
		if got := string(rawBytes(msg)); got != "NATS/1.0\r\na: 3\r\nb: 2\r\nb: 1\r\nc: \r\n\r\nx" {
			t.Fatalf("raw is %q", got)
		}
	}
}

// TestForwardedStructuredEvent receives an event whose attributes are in the payload,
// publishes it, and receives it again.
func TestForwardedStructuredEvent(t *testing.T) {
	for data, contentType := range map[string]string{
		`"data":{"a":1}`: "application/json",
		`"datacontenttype":"text/plain; charset=utf-8","data":"{\"a\":1}"`: "text/plain; charset=utf-8",
	} {
		event := received(nats.Header{"content-type": {"application/cloudevents+json"}}, `{"specversion":"1.0","id":"m-1","source":"/s","type":"t",`+data+`}`)
		for hop := range 3 {
			m, err := new(SourceConfig).decode(event)
			if err != nil || m.ID != "m-1" || string(m.Payload) != `{"a":1}` || m.Header.Get("content-type") != contentType || m.Header.Get("ce-datacontenttype") != "" {
				t.Fatalf("after %d hops: %+v, %v", hop, m, err)
			}
			if event, err = new(Publisher).encode(m); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestEventsOfTheOfficialSDK decodes events as the official Go SDK of CloudEvents sends
// them: attributes are not percent-encoded, and structured events have no header.
func TestEventsOfTheOfficialSDK(t *testing.T) {
	from := time.Date(2026, 2, 3, 0, 0, 0, 0, time.UTC)
	binary := func(day string) *nats.Msg {
		return received(nats.Header{"ce-specversion": {"1.0"}, "ce-id": {"50%25"}, "ce-source": {"/a%2Fb"}, "ce-time": {day + "T00:00:00Z"}}, "")
	}
	const structured = `{"specversion":"1.0","id":"m-1","source":"/s","type":"t","data":{}}`
	for _, test := range []struct {
		name                string
		config              SourceConfig
		msg                 *nats.Msg
		source, id, payload string
	}{
		{"percent-encoded by default", SourceConfig{}, binary("2026-02-03"), "/a/b", "50%", ""},
		{"Verbatim", SourceConfig{Verbatim: true}, binary("2026-02-03"), "/a%2Fb", "50%25", ""},
		{"event at VerbatimFrom", SourceConfig{Verbatim: true, VerbatimFrom: from}, binary("2026-02-03"), "/a%2Fb", "50%25", ""},
		{"event before VerbatimFrom", SourceConfig{Verbatim: true, VerbatimFrom: from}, binary("2026-02-02"), "/a/b", "50%", ""},
		{"a source can't have a space", SourceConfig{}, received(nats.Header{"ce-id": {"m-1"}, "ce-source": {"/a%20b"}}, ""), "/a%20b", "m-1", ""},
		{"structured, without the setting", SourceConfig{}, received(nil, structured), "", "", structured},
		{"structured", SourceConfig{Structured: true}, received(nil, structured), "/s", "m-1", "{}"},
		{"Nats-Msg-Id: not structured", SourceConfig{Structured: true}, received(nats.Header{"Nats-Msg-Id": {"m-2"}}, structured), "", "m-2", structured},
		{"ce-id: not structured", SourceConfig{Structured: true}, received(nats.Header{"ce-id": {"m-2"}}, structured), "", "m-2", structured},
	} {
		t.Run(test.name, func(t *testing.T) {
			m, err := test.config.decode(test.msg)
			if err != nil || m.Source != test.source || m.ID != test.id || string(m.Payload) != test.payload {
				t.Errorf("decoded %+v, %v", m, err)
			}
		})
	}
}

// TestWarningAboutPercentEncoding expects one warning for each source whose messages show
// that their sender does not percent-encode: two of its IDs may be read as the same one.
func TestWarningAboutPercentEncoding(t *testing.T) {
	for _, test := range []struct {
		id, source string
		verbatim   bool
		want       int
	}{
		{"50%", "/s", false, 1},
		{"a%2Fb", "/s", false, 1},
		{"m-1", "/a%20b", false, 1},
		{"50%25", "/s", false, 0}, // an encoder writes 50% like this
		{"%c3%a9", "/s", false, 0},
		{"m-1", "/s", false, 0},
		{"50%", "/s", true, 0},
	} {
		var log strings.Builder
		s := &Source{config: SourceConfig{Verbatim: test.verbatim, Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		for range 2 {
			d := &delivery{source: s, msg: received(nats.Header{"ce-id": {test.id}, "ce-source": {test.source}}, "")}
			if _, err := d.Message(); err != nil {
				t.Fatal(err)
			}
		}
		if s.monitor.unencoded.Load() != (test.want > 0) {
			t.Errorf("%+v: Risks and the log disagree", test)
		}
		if got := strings.Count(log.String(), "percent-encode"); got != test.want {
			t.Errorf("%+v: %d warnings: %s", test, got, &log)
		}
	}
}

// TestEachMessageIsACopy changes a message, as a handler may. The next call of Message, and
// Raw, must still return what the broker delivered.
func TestEachMessageIsACopy(t *testing.T) {
	d := &delivery{source: &Source{}, msg: received(nats.Header{"Nats-Msg-Id": {"m-1"}}, "units")}
	m, err := d.Message()
	if err != nil {
		t.Fatal(err)
	}
	m.Payload[0], m.Header[0].Value[0] = 'X', 'X'
	again, err := d.Message()
	if err != nil || string(again.Payload) != "units" || again.ID != "m-1" {
		t.Errorf("the second call returned %+v, %v", again, err)
	}
	if got := string(d.Raw()); got != "NATS/1.0\r\nNats-Msg-Id: m-1\r\n\r\nunits" {
		t.Errorf("Raw returned %q", got)
	}
}
