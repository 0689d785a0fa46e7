package mqttbroker

import (
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/yekbar-go/yekbar/broker"
)

func TestWarningOfAFlood(t *testing.T) {
	t.Parallel()
	var lines log
	s := &Source{config: SourceConfig{Logger: lines.logger()}, changed: make(chan struct{}), held: map[*delivery]struct{}{}}
	large := paho.PublishReceived{Packet: &paho.Publish{Payload: make([]byte, broker.ReceiveBytes), Properties: &paho.PublishProperties{}}}
	for want, receiving := range []bool{true, false} {
		for range 8 {
			_, err := s.onPublish(large)
			if err == nil && receiving {
				_, err = s.Receive(t.Context(), 1)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := strings.Count(lines.String(), "lower receive_maximum"); got != want {
			t.Errorf("%d warnings, want %d", got, want)
		}
	}
}
