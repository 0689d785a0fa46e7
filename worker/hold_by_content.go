package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strconv"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// Over MQTT and RabbitMQ, a message has no place. If it has no usable ID either, its dead letter is
// stored under its content: its address, such as the topic, and its bytes.
//
// Two messages may have the same content. So the ID also has a serial, which the worker counts up
// with each first delivery of that content. Replicas that each get all messages count alike, and
// so make one dead letter of each. A redelivery doesn't show which of the equal messages it
// repeats, and is taken for the first. So is a message of MQTT without a group, if the process has
// restarted since the first one, or has counted 5,000 other contents.

// firstSerial is the serial of the first message with its content, and of every redelivery.
const firstSerial = "1"

// contentID returns the ID of a message without a place. m is nil if it can't be decoded.
func contentID(m *yekbar.Message, raw []byte, serial string) string {
	return messageids.Held(fmt.Appendf(nil, "yekbar: content\x00%s\x00%s\x00%s", cmp.Or(serial, firstSerial), addressOf(m), raw))
}

// addressOf returns the parts of a message that its raw bytes may lack. IDs are made of the
// result, so it must never change.
func addressOf(m *yekbar.Message) string {
	if m == nil {
		m = new(yekbar.Message)
	}
	return fmt.Sprintf("%q %q %q %q", m.Topic, m.Header.Get(yekbar.OriginHeader), m.Source, m.ID)
}

// isHeldByContent reports whether another delivery of a message without a place was stored. It
// sets h.MessageID to the ID that the message has, or must get.
func (w *Worker) isHeldByContent(ctx context.Context, j *job, h *yekbar.HeldMessage) (known bool, err error) {
	// A conflict has an ID, so an equal message is its copy.
	_, redelivered := j.delivery.Attempt()
	mayBeNew := !redelivered && j.id() == ""
	if mayBeNew && j.serial == "" {
		j.serial = strconv.Itoa(w.counters.equal.Add(h.MessageID))
		h.MessageID = w.placeID(j, h.Raw)
	}

	known, err = w.claims.Has(ctx, h.MessageID)
	if err == nil && !known && cmp.Or(j.serial, firstSerial) == firstSerial {
		known, err = w.isHeldByBytes(ctx, h, mayBeNew)
	}
	if err != nil {
		return false, err
	}

	// Another process, or an earlier one, has used this serial for another message.
	isOtherMessage := mayBeNew && w.caps.MarksRepeats && !j.mayBeHeld
	if known && isOtherMessage {
		j.serial = rand.Text()
		h.MessageID = w.placeID(j, h.Raw)
		known = false
	}

	if !known {
		j.mayBeHeld = true
	}
	return known, nil
}

// isHeldByBytes looks for the message under its raw bytes alone, which is the ID of dead letters
// from before schema version 12. If it is there, isHeldByBytes sets h.MessageID to that ID.
func (w *Worker) isHeldByBytes(ctx context.Context, h *yekbar.HeldMessage, mayBeNew bool) (known bool, err error) {
	id := messageids.Held(h.Raw)
	if claimed, err := w.claims.Has(ctx, id); !claimed {
		return false, err
	}

	// If the dead letter was replayed or discarded, its address is gone. A message that may be new
	// is stored then: a second copy is better than none.
	known = !mayBeNew

	ctx, cancel := request.Detached(ctx)
	defer cancel()
	for stored, err := range w.store.Held(ctx, yekbar.HeldFilter{Consumer: h.Consumer, MessageID: id}) {
		if err != nil {
			return false, err
		}
		known = addressOf(&stored.Message) == addressOf(&h.Message)
	}

	if known {
		h.MessageID = id
	}
	return known, nil
}
