package mqttbroker

import (
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
)

func TestLargeMessagesStayWithTheServer(t *testing.T) {
	t.Parallel()
	const messages, size = 64, 1 << 20

	subscribed := make(chan *client, 1)
	f := startFake(t, func(c *client, got, _ *packets.ControlPacket) {
		if got.Type == packets.SUBSCRIBE {
			subscribed <- c
		}
	})
	s := f.newSource(f.config(new(log)))
	server := <-subscribed

	var sending sync.WaitGroup
	sending.Go(func() {
		for id := range uint16(messages) {
			p := packets.NewControlPacket(packets.PUBLISH)
			*p.Content.(*packets.Publish) = packets.Publish{
				Topic: "orders/1", QoS: 1, PacketID: id + 1, Payload: make([]byte, size), Properties: new(packets.Properties),
			}
			server.send(p)
		}
	})

	queued := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.queuedBytes
	}
	eventually(t, "the queue is full", func() bool { return queued() >= mostQueuedBytes })
	<-time.After(2 * excusePingEvery)

	// The client library may have read some messages that it has not yet passed on.
	if got := queued(); got == messages*size {
		t.Errorf("all %d bytes wait in memory, want about %d", got, mostQueuedBytes)
	}

	for received := 0; received < messages; {
		ds, err := s.Receive(withTimeout(t), messages)
		if err != nil {
			t.Fatalf("after %d messages: %v", received, err)
		}
		received += len(ds)
	}
	sending.Wait()
}

func TestAServerWithASmallerWindow(t *testing.T) {
	t.Parallel()
	s := &Source{config: SourceConfig{ReceiveMaximum: 900}, conn: new(sourceConnection)}
	s.noteServerMaximum(&paho.ConnackProperties{ReceiveMaximum: new(uint16(20))})

	for unacknowledged, want := range map[int]int{19: 900, 20: 20, 21: 900} {
		s.conn.mostUnacknowledged = unacknowledged
		if got := s.Window(); got != want {
			t.Errorf("after %d unacknowledged messages the window is %d, want %d", unacknowledged, got, want)
		}
	}
}
