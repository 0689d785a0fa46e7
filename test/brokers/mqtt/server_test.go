package mqtt_test

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A server that permits only QoS 0 would lose messages. Neither a source nor a
// publisher starts.
func TestServerWithoutQoS1(t *testing.T) {
	t.Parallel()
	url := servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"max_qos": "0"}}).URL()
	s, sourceErr := mqttbroker.NewSource(withTimeout(t), subscribe(t, url))
	if sourceErr == nil {
		closeInTime(t, s)
	}
	p, publisherErr := mqttbroker.NewPublisher(withTimeout(t), mqttbroker.PublisherConfig{Connection: connection(url)})
	if publisherErr == nil {
		closeInTime(t, p)
	}
	for _, err := range []error{sourceErr, publisherErr} {
		if err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "max_qos") {
			t.Errorf("want an error that names max_qos and is no outage, got: %v", err)
		}
	}
}

// A message above the server's own limit must not affect the others.
func TestServerSizeLimit(t *testing.T) {
	t.Parallel()
	url := servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"message_size_limit": "100"}}).URL()
	c := subscribe(t, url)
	s, p := newSource(t, c), publisher(t, url)
	ms := []*yekbar.Message{{ID: "m-1", Topic: c.Filters[0]}, {ID: "large", Topic: c.Filters[0], Payload: make([]byte, 200)}, {ID: "m-2", Topic: c.Filters[0]}}
	err := p.Publish(withTimeout(t), ms)
	var partial *broker.PublishError
	if !errors.As(err, &partial) || len(partial.Confirmed) != 2 || !errors.Is(partial.Failed[1], broker.ErrTooLarge) {
		t.Errorf("Publish returned %v, want that message 1 is too large", err)
	}
	ack(t, receive(t, s, 2)...)
}

// The server drops what a session can't hold, although it confirms it. Risks warns of that.
func TestFullSessionDropsMessages(t *testing.T) {
	t.Parallel()
	url := servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"max_queued_messages": "5"}}).URL()
	c := subscribe(t, url)
	closeInTime(t, newSource(t, c))
	p := publisher(t, url)
	publish(t, p, c.Filters[0], 1, 10)
	s := newSource(t, c)
	ack(t, receive(t, s, 5)...)
	publish(t, p, c.Filters[0], 11, 11)
	if got := brokersuite.ID(t, receive(t, s, 1)[0]); got != "m-11" {
		t.Errorf("the sixth delivery is %q, want m-11", got)
	}
	if risks, err := s.Risks(t.Context()); err != nil || len(risks) != 1 || !strings.Contains(risks[0].Mend, "max_queued_messages") {
		t.Errorf("Risks returned %q, %v; want the limit", risks, err)
	}
}

// retain publishes a retained message.
func retain(t *testing.T, url, topic string) {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "mqtt://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const connect = "\x10\x0d\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x00"
	_, err = io.WriteString(conn, connect+"\x33"+string([]byte{byte(len(topic) + 6), 0, byte(len(topic))})+topic+"\x00\x01\x00x")
	if err == nil {
		err = conn.SetReadDeadline(time.Now().Add(waitLimit))
	}
	if err != nil {
		t.Fatal(err)
	}
	for confirmed := false; !confirmed; { // wait for the PUBACK
		var header [2]byte
		if _, err := io.ReadFull(conn, header[:]); err != nil {
			t.Fatal(err)
		}
		if _, err := io.CopyN(io.Discard, conn, int64(header[1])); err != nil {
			t.Fatal(err)
		}
		confirmed = header[0] == 0x40
	}
}

// A new session gets old retained messages only with SourceConfig.Retained: their
// claims may have been deleted.
func TestRetained(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	c.Group = ""
	retain(t, url, c.Filters[0])
	s := newSource(t, c)
	publish(t, publisher(t, url), c.Filters[0], 1, 1)
	d := receive(t, s, 1)[0]
	if brokersuite.ID(t, d) != "m-1" {
		t.Error("a retained message was delivered to a new session")
	}
	ack(t, d)
	c.ClientID += "-other"
	c.Retained = true
	d = receive(t, newSource(t, c), 1)[0]
	if brokersuite.ID(t, d) != "" {
		t.Errorf("%q was delivered, want the retained message", brokersuite.ID(t, d))
	}
	ack(t, d)
}

// The source ends the subscriptions that are configured as former ones.
func TestFormerSubscriptions(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	first := subscribe(t, url)
	closeInTime(t, newSource(t, first))
	second := first
	second.Group += "-new"
	closeInTime(t, newSource(t, second))

	p := publisher(t, url)
	old := first.Filters[0]
	c := first
	c.Filters = []string{old + "/new"}
	c.FormerSubscriptions = []string{"$share/" + first.Group + "/" + old, "$share/" + first.Group + "-new/" + old}
	var log brokersuite.Log
	c.Logger = log.Logger()
	s := newSource(t, c)
	for end := time.Now().Add(waitLimit); !log.Has("former=$share/" + first.Group + "-new/" + old); <-time.After(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the former subscriptions were not ended")
		}
	}
	if err := p.Publish(withTimeout(t), []*yekbar.Message{{ID: "m-2", Topic: old}}); !errors.Is(err, broker.ErrUnroutable) {
		t.Errorf("publishing to the former topic returned %v, so a subscription to it still exists", err)
	}
	publish(t, p, old+"/new", 3, 3)
	if got := brokersuite.ID(t, receive(t, s, 1)[0]); got != "m-3" {
		t.Errorf("%q was delivered, want m-3", got)
	}
}

// A client that connects after its session has expired logs that.
func TestExpiredSessionIsLogged(t *testing.T) {
	t.Parallel()
	url := servers.Mosquitto(t)
	c := subscribe(t, url)
	start := func() (said bool) {
		var log brokersuite.Log
		c.Logger = log.Logger()
		closeInTime(t, newSource(t, c))
		return log.Has("has created a session for the client ID")
	}
	if !start() || start() {
		t.Error("want a log line of a new session at the first start, and none at the second")
	}
	if err := mqttbroker.RemoveSession(withTimeout(t), c.Connection, c.ClientID); err != nil {
		t.Fatal(err)
	}
	if !start() {
		t.Error("the session has expired, and the log does not say so")
	}
}
