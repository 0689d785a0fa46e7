package rabbitbroker

import (
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The pending messages differ only in their headers. A test with a server is in test/brokers/rabbit.
func TestAReturnMarksItsOwnMessage(t *testing.T) {
	sent := []amqp.Table{
		{"region": "north"},
		{"region": "south"},
		{"region": []any{"north", "south"}},
	}

	for name, c := range map[string]struct {
		returned amqp.Table
		want     int
	}{
		"the same headers":     {amqp.Table{"region": "south"}, 1},
		"several values":       {amqp.Table{"region": []any{"north", "south"}}, 2},
		"the server adds one":  {amqp.Table{"region": "south", "x-routed-by": "node"}, 1},
		"the server drops one": {amqp.Table{}, 0},
	} {
		ch := &publisherChannel{pending: map[uint64]*pendingMessage{}, firstTag: 1}
		var pending []*pendingMessage
		for _, headers := range sent {
			m := &pendingMessage{key: "closed", message: &amqp.Publishing{MessageId: "day-1", Headers: headers}}
			pending = append(pending, m)
			ch.addPending(uint64(len(pending)), m)
		}

		ch.markReturned(&amqp.Return{RoutingKey: "closed", MessageId: "day-1", Headers: c.returned})
		got := slices.IndexFunc(pending, func(m *pendingMessage) bool { return m.returned != nil })
		if got != c.want {
			t.Errorf("%s: message %d is marked, want %d", name, got, c.want)
		}
	}
}
