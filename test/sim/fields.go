package sim

import (
	"strings"

	"github.com/yekbar-go/yekbar"
)

// This file has the features "payload", "tombstones", "sameid", "types" and "origins".

// sendOrder publishes a message to the consumer "orders". It needs the lock.
func (w *world) sendOrder(m *yekbar.Message) {
	w.stampOrder(m)
	key := m.OrderingKey
	if w.on["payload"] {
		m.OrderingKey = ""
	}
	if w.on["types"] {
		m.Type = string(m.Payload)
	} else if w.on["origins"] {
		m.Header.Set(yekbar.OriginHeader, string(m.Payload))
	}
	w.sendWithSameID(m)
	w.orders.send(m)
	w.sendWithSameID(m)
	if w.on["tombstones"] && w.random.IntN(4) == 0 {
		w.orders.send(&yekbar.Message{Topic: m.Topic, OrderingKey: key, Payload: []byte(tombstone)})
	}
}

// sendWithSameID sometimes publishes an ignored message with the ID and the key of m. It needs the lock.
func (w *world) sendWithSameID(m *yekbar.Message) {
	if w.on["sameid"] && w.random.IntN(3) == 0 {
		w.orders.send(&yekbar.Message{ID: m.ID, Topic: m.Topic, OrderingKey: m.OrderingKey, Payload: []byte(tombstone)})
	}
}

// tombstone is the payload of a message that Config.Ignore skips.
const tombstone = "tombstone"

// itemNamed needs the lock. A tombstone needs no work, so the world keeps none.
func (w *world) itemNamed(name string) *item {
	if name == tombstone || name == inherited {
		return &item{name: name, id: name, kind: "nameless", state: state{discarded: true}}
	}
	return w.items[name]
}

// withFields adds the settings of these features, and of "foreign".
func (w *world) withFields(c yekbar.Config) yekbar.Config {
	if w.on["payload"] {
		c.OrderingKey = w.keyOf
	}
	if w.on["tombstones"] || w.on["sameid"] {
		c.Ignore = func(m *yekbar.Message) bool { return string(m.Payload) == tombstone }
	}
	if w.on["types"] || w.on["origins"] {
		c.Fingerprint = fingerprintOfID
	}
	if w.on["foreign"] {
		c.CheckTenant = w.checkTenant
	}
	return c
}

// fingerprintOfID is a Config.Fingerprint that gives twins the same payload in the consumer's eyes.
// Their real payloads must differ, because the checks know an item by its payload.
func fingerprintOfID(m *yekbar.Message) []byte {
	return (&yekbar.Message{Payload: []byte(m.ID)}).Fingerprint()
}

// keyOf is Config.OrderingKey. A correction gives a message a key of its own. It takes the lock.
func (w *world) keyOf(m *yekbar.Message) (key string, err error) {
	w.locked(func() {
		it := w.itemOfMessage(m)
		key = it.key
		if strings.HasSuffix(string(m.Payload), "+") {
			key, it.excused, it.outOfLine = it.name, true, true
		}
	})
	return key, nil
}
