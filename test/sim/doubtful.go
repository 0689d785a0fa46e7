package sim

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This file has the features "dated", "resent", "placeless" and "fallback". With each of them, a
// message is easily taken for another, or for one that nobody wants.

// datesCopies reports whether producers date their messages, and send them again after the retention.
func (c *config) datesCopies() bool { return c.on["dated"] && c.on["retention"] && c.on["copy"] }

// changesCopies reports whether each copy has another fingerprint, and still is a duplicate.
func (c *config) changesCopies() bool { return c.on["resent"] && !c.on["conflict"] }

// lacksPlaces reports whether the broker gives messages no places. Such a broker can't be rewound.
func (c *config) lacksPlaces() bool {
	needsPlaces := []string{"restore", "retention", "push", "takeover"}
	return c.on["placeless"] && !slices.ContainsFunc(needsPlaces, func(f string) bool { return c.on[f] })
}

// hasFallback reports whether the handler is a ByType, and the types are only in the payloads.
func (c *config) hasFallback() bool { return c.on["fallback"] && !c.on["types"] }

// sendingHeader has another value in each copy of a message.
const sendingHeader = "sending"

// stampOrder adds what its producer puts on each message. It needs the lock.
func (w *world) stampOrder(m *yekbar.Message) {
	it := w.itemOfMessage(m)
	if it.producedAt.IsZero() {
		it.producedAt = time.Now()
	}

	if w.datesCopies() {
		m.Time = it.producedAt
	}
	if w.changesCopies() {
		m.Header.Set(sendingHeader, fmt.Sprint(w.random.Uint64()))
	}
	if w.lacksPlaces() && m.ID == "" {
		m.Source = it.name // the address of a device; see delivery.Raw
	}
}

// sendExpiredCopies repeats the applied messages, whose claims may be deleted by now. It needs the lock.
func (w *world) sendExpiredCopies() {
	for _, it := range w.sortedItems() {
		isPlain := it.twin == nil && it.kind != "nameless" && !it.corrected
		if it.is("m") && it.done > 0 && isPlain && !it.producedAt.IsZero() {
			w.log("%s is published again", it.name)
			w.sendOrder(&yekbar.Message{ID: it.id, Topic: "orders", OrderingKey: it.key, Payload: []byte(it.name)})
		}
	}
}

// Raw is the same for all messages of devices.
func (d *delivery) Raw() []byte {
	if m, err := d.Message(); err == nil && m.Source != "" {
		return []byte("on")
	}
	return d.Delivery.Raw()
}

// fingerprintOfSending is a Config.Fingerprint that differs for each copy.
func fingerprintOfSending(m *yekbar.Message) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s", m.Payload, m.Header.Get(sendingHeader)))
	return sum[:]
}

// withDoubts adds the settings of these features.
func (w *world) withDoubts(c yekbar.Config) yekbar.Config {
	if w.changesCopies() {
		c.Fingerprint = fingerprintOfSending
		c.OnConflict = yekbar.TreatAsDuplicate
	}
	if w.hasFallback() && c.Type == nil {
		c.Type = func(m *yekbar.Message) (string, error) { return w.typeInPayload(m), nil }
	}
	if w.hasFallback() && c.Ignore != nil {
		c.Ignore = func(m *yekbar.Message) bool { return m.Type == "" }
	}
	return c
}

// typeInPayload returns the type that Config.Type reads. It takes the lock.
func (w *world) typeInPayload(m *yekbar.Message) (messageType string) {
	if !w.hasFallback() {
		return cmp.Or(m.Type, "order")
	}

	w.locked(func() {
		it := w.itemOfMessage(m)
		isIgnorable := w.on["tombstones"] || w.on["sameid"]
		lostItsType := it.kind == "permanent" && string(m.Payload) == it.name && !isIgnorable && !w.on["selfpause"]
		switch {
		case it.name == tombstone, lostItsType:
			messageType = ""
		case it.ignored:
			messageType = "viewed"
		default:
			messageType = "order"
		}
	})
	return messageType
}

// ordersHandler returns the handler of the consumer "orders".
func (p *process) ordersHandler() yekbar.Handler[any] {
	if !p.hasFallback() {
		return p.handle
	}
	return yekbar.ByType(map[string]yekbar.Handler[any]{"order": p.handle, "": p.leaveAlone})
}

// leaveAlone gets the other types. A message without a type must die of that. It takes the lock.
func (p *process) leaveAlone(_ context.Context, _ any, m *yekbar.Message) error {
	if m.Type == "" {
		p.locked(func() {
			it := p.itemOfMessage(m)
			it.permanent = true
			p.about(it.id).failures++
		})
	}
	return nil
}
