package mqttbroker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// qos0Lasts is how long a message with QoS 0 is reported.
const qos0Lasts = 24 * time.Hour

var (
	fullSession = broker.Risk{
		Text: "while a worker or its database is down, an MQTT server drops the messages above its limit for one session, and tells no subscriber. Mosquitto's default is 1000; the limit can't be read from here",
		Mend: "set the limit (Mosquitto: max_queued_messages) above the number of messages that arrive during your longest outage",
	}
	producerWithQoS0 = broker.Risk{
		Text: "a producer publishes with QoS 0, so the server doesn't deliver its messages again after a crash, and may drop them while a worker is down",
		Mend: "let the producer use QoS 1, or leave its topics out of the filters. The warning ends a day later, or with a restart of the worker",
	}
)

// Risks implements broker.Examined. MQTT has no way to read a server's limit of queued
// messages, so it always names that limit. It also reports messages with QoS 0, for a day.
func (s *Source) Risks(context.Context) ([]broker.Risk, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.lastQoS0) < qos0Lasts {
		return []broker.Risk{fullSession, producerWithQoS0}, nil
	}
	return []broker.Risk{fullSession}, s.unchecked
}

// IsInherent implements broker.Inherent.
func (s *Source) IsInherent(r broker.Risk) bool { return r != producerWithQoS0 }

// noteQoS0 records a message with QoS 0, and logs the first one. s.mu is held.
func (s *Source) noteQoS0(topic string) {
	if s.lastQoS0.IsZero() {
		s.config.Logger.Warn(producerWithQoS0.Text, "topic", topic, "repair", producerWithQoS0.Mend)
	}
	s.lastQoS0 = time.Now()
}
