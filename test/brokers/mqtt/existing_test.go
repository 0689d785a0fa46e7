package mqtt_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestInspectionDisturbsNoSession(t *testing.T) {
	t.Parallel()
	server := servers.Mosquitto(t)
	c, p := subscribe(t, server), publisher(t, server)
	inspect := func(clientID string) broker.Capabilities {
		url := fmt.Sprintf("%s/%s?client_id=%s&group=%s&session_expiry=1h", server, c.Filters[0], clientID, c.Group)
		return must.Get(mqttbroker.InspectSource(withTimeout(t), url)).Capabilities()
	}

	inspect(c.ClientID + "-unused")
	if err := p.Publish(withTimeout(t), []*yekbar.Message{{Topic: c.Filters[0]}}); !errors.Is(err, broker.ErrUnroutable) {
		t.Errorf("Publish returned %v, so a subscription is left", err)
	}

	s := newSource(t, c)
	publish(t, p, c.Filters[0], 1, 1)
	held := receive(t, s, 1)
	if got := inspect(c.ClientID); got != s.Capabilities() {
		t.Errorf("the capabilities are %+v, want %+v", got, s.Capabilities())
	}
	publish(t, p, c.Filters[0], 2, 10)
	ack(t, append(held, receive(t, s, 9)...)...)
}

func TestInspectionWhereTheClientIDIsPrescribed(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"clientid_prefixes": "auto-"}})
	s := must.Get(mqttbroker.InspectSource(withTimeout(t), server.URL()+"/orders?client_id=auto-inventory"))
	if _, err := s.Risks(t.Context()); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Risks returned %v, want a skipped check", err)
	}
	if _, err := s.Receive(t.Context(), 1); !errors.Is(err, broker.ErrClosed) || len(s.QueueIDs()) > 0 {
		t.Errorf("Receive returned %v, want a closed source without a queue", err)
	}
	if strings.Contains(server.Log(), "auto-inventory") {
		t.Error("the inspection has connected with the worker's client ID")
	}
}

func TestPublisherWithTheClientIDOfASource(t *testing.T) {
	t.Parallel()
	server := servers.Mosquitto(t)
	c := subscribe(t, server)
	closeInTime(t, newSource(t, c))
	own := must.Get(mqttbroker.OpenPublisher(withTimeout(t), server+"?client_id="+c.ClientID+"-out"))
	publish(t, own, c.Filters[0], 1, 10)
	closeInTime(t, own)

	if _, err := mqttbroker.OpenPublisher(withTimeout(t), server+"?client_id="+c.ClientID); !strings.Contains(fmt.Sprint(err), "leave out") {
		t.Fatalf("OpenPublisher returned %v, want a refusal", err)
	}
	ack(t, receive(t, newSource(t, c), 10)...)
}

func TestPublisherWithTheClientIDOfAnIdleSource(t *testing.T) {
	t.Parallel()
	server := servers.Mosquitto(t)
	c := subscribe(t, server)
	closeInTime(t, newSource(t, c))
	if _, err := mqttbroker.OpenPublisher(withTimeout(t), server+"?client_id="+c.ClientID); !strings.Contains(fmt.Sprint(err), "leave out") {
		t.Fatalf("OpenPublisher returned %v, want a refusal", err)
	}

	// A publisher's own session is no reason to refuse its successor.
	ownURL := server + "?client_id=" + c.ClientID + "-out"
	own := must.Get(mqttbroker.OpenPublisher(withTimeout(t), ownURL))
	publish(t, own, c.Filters[0], 1, 1)
	closeInTime(t, own)
	closeInTime(t, must.Get(mqttbroker.OpenPublisher(withTimeout(t), ownURL)))
	ack(t, receive(t, newSource(t, c), 1)...)
}

func TestProducerWithQoS0IsReported(t *testing.T) {
	t.Parallel()
	server := servers.Mosquitto(t)
	c := subscribe(t, server)
	s, topic := newSource(t, c), c.Filters[0]

	conn := must.Get(net.Dial("tcp", strings.TrimPrefix(server, "mqtt://")))
	defer conn.Close()
	const connect = "\x10\x0d\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x00"
	must.Get(fmt.Fprintf(conn, connect+"\x30%c\x00%c%s\x00x", len(topic)+4, len(topic), topic))
	receive(t, s, 1)

	risks := must.Get(s.Risks(t.Context()))
	if last := risks[len(risks)-1]; !strings.Contains(last.Text, "QoS 0") || s.IsInherent(last) {
		t.Errorf("the risks are %q", risks)
	}
}

// A publisher learns of a missing right. A source doesn't, and its messages are dropped.
func TestRightsAwayOnMosquitto(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	acl := filepath.Join(t.TempDir(), "acl")
	must.Succeed(t, os.WriteFile(acl, []byte("topic readwrite #\n"), 0o600))
	server := servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"acl_file": acl}})
	c := subscribe(t, server.URL())
	s, p := newSource(t, c), publisher(t, server.URL())
	allow := func(right string) {
		must.Succeed(t, os.WriteFile(acl, []byte("topic "+right+" #\n"), 0o600))
		reloads := strings.Count(server.Log(), "Reloading config")
		must.Succeed(t, must.Get(os.FindProcess(server.PID())).Signal(syscall.SIGHUP))
		await.True(t, waitLimit, "the server reloads", func() bool { return strings.Count(server.Log(), "Reloading config") > reloads })
	}

	allow("read")
	if err := p.Publish(withTimeout(t), []*yekbar.Message{{Topic: c.Filters[0]}}); !errors.Is(err, broker.ErrOutage) {
		t.Errorf("Publish without the right returned %v, want an outage", err)
	}
	allow("write")
	publish(t, p, c.Filters[0], 1, 1)
	allow("readwrite")
	publish(t, p, c.Filters[0], 2, 2)
	if got := brokersuite.ID(t, receive(t, s, 1)[0]); got != "m-2" {
		t.Errorf("%s was delivered, so the manual's warning is outdated", got)
	}
}
