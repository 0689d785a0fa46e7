package rabbitbroker

import (
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The pending messages differ only in their headers. A test with a server is in test/brokers/rabbit.
func TestAReturnMarksItsOwnMessage(t *testing.T) {
	sent := []amqp.Table{
		{},
		{"region": "north"},
		{"region": "south"},
		{"region": []any{"north", "south"}},
	}

	for name, c := range map[string]struct {
		returned amqp.Table
		want     []int
	}{
		"the same headers":    {amqp.Table{"region": "south"}, []int{2}},
		"several values":      {amqp.Table{"region": []any{"north", "south"}}, []int{3}},
		"no headers":          {nil, []int{0}},
		"the server adds one": {amqp.Table{"region": "south", "x-routed-by": "node"}, []int{0, 1, 2, 3}},
	} {
		ch := &publisherChannel{pending: map[uint64]*pendingMessage{}, firstTag: 1}
		var pending []*pendingMessage
		for _, headers := range sent {
			m := &pendingMessage{key: "closed", message: &amqp.Publishing{MessageId: "day-1", Headers: headers}}
			pending = append(pending, m)
			ch.addPending(uint64(len(pending)), m)
		}

		ch.markReturned(&amqp.Return{RoutingKey: "closed", MessageId: "day-1", Headers: c.returned})
		var got []int
		for i, m := range pending {
			if m.returned != nil {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the messages %v are marked, want %v", name, got, c.want)
		}
	}
}
