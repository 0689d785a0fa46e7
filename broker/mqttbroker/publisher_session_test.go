package mqttbroker

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/eclipse/paho.golang/packets"
)

// mochi-mqtt, unlike Mosquitto, gives a new connection the session of a publisher that still runs.
func TestAPublisherMayTakeTheSessionOfItsPredecessor(t *testing.T) {
	t.Parallel()
	var present, marked atomic.Bool
	f := startFake(t, func(_ *client, _, answer *packets.ControlPacket) {
		switch a := answer.Content.(type) {
		case *packets.Connack:
			a.SessionPresent = present.Load()
		case *packets.Suback:
			marked.Store(true)
		case *packets.Unsuback:
			if !marked.Swap(false) {
				a.Reasons[0] = packets.UnsubackNoSubscriptionFound
			}
		}
	})
	start := func() error {
		p, err := NewPublisher(withTimeout(t), PublisherConfig{Connection: f.connection(), ClientID: "relay", Logger: (&log{}).logger()})
		if err != nil {
			return err
		}
		return p.Close(withTimeout(t))
	}

	for range 2 {
		if err := start(); err != nil {
			t.Fatal(err)
		}
		present.Store(true)
	}

	marked.Store(false)
	if err := start(); err == nil || !strings.Contains(err.Error(), "a consumer's session") {
		t.Errorf("with a consumer's session, NewPublisher returned %v", err)
	}
}
