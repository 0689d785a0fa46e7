// Package heldcopy writes a held message as the bytes that the audit log keeps,
// so that a discarded message can be restored.
package heldcopy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// A head is the first line of a copy, as JSON. The payload follows it, and then
// the raw delivery: as they are, because base64 could exceed the largest packet
// of a database that the message itself just fits in. Text is encoded as in the
// table of held messages.
type head struct {
	State        yekbar.State `json:"state"`
	Reason       string       `json:"reason"`
	Errors       []string     `json:"errors"`
	Attempts     int          `json:"attempts"`
	Ordered      bool         `json:"ordered"`
	Position     int64        `json:"position"`
	At           time.Time    `json:"held_at"`
	Topic        string       `json:"topic"`
	OrderingKey  string       `json:"ordering_key"`
	ID           string       `json:"id"`
	Source       string       `json:"source"`
	Type         string       `json:"type"`
	Subject      string       `json:"subject"`
	Time         *string      `json:"time"`
	Header       string       `json:"headers"`
	Fingerprint  []byte       `json:"fingerprint"`
	PayloadBytes *int         `json:"payload_bytes"` // nil: no payload
	RawBytes     *int         `json:"raw_bytes"`
	// PayloadAt is where the raw delivery contains the payload, which is then left out.
	PayloadAt *int `json:"payload_at,omitempty"`
}

// shareFrom is the size of payload and raw delivery together from which a copy uses
// PayloadAt. MariaDB's default max_allowed_packet has room for each of them, but soon not
// for both. Smaller copies keep the form that earlier releases can restore.
const shareFrom = 15 << 20

// Remember keeps in e the errors and attempts that its action is about to remove from h. It keeps
// nothing for an action without content, because erasing skips such entries.
func Remember(e *yekbar.AuditEntry, h *yekbar.HeldMessage) {
	if audit.Of(e.Action).Content != audit.None {
		e.Errors = h.Errors
		e.Attempts = h.Attempts
		e.HeldAt = h.At
		e.HeldAs = h.Reason
	}
}

// Correction keeps the old payload in the entry of a replay. It returns the entry with the new
// payload, which the store writes just before. If the payloads are equal, it returns nil.
//
// Both entries have the errors and the reason of the message, because erasing finds a conflict by them.
func Correction(replay *yekbar.AuditEntry, old, corrected []byte) *yekbar.AuditEntry {
	if bytes.Equal(old, corrected) {
		return nil
	}

	correction := *replay
	correction.Action = audit.Correct
	correction.Detail = bytes.Clone(corrected)
	replay.Detail = old
	return &correction
}

// Keep is Remember, and also makes e.Detail a copy of h. It fails if erasing would miss that copy.
func Keep(e *yekbar.AuditEntry, h *yekbar.HeldMessage) (err error) {
	if !audit.Of(e.Action).KeepsCopy() {
		return fmt.Errorf("yekbar: the action %q keeps a copy, but its row in the package audit doesn't say so", e.Action)
	}
	Remember(e, h)
	e.Detail, err = Encode(h)
	return err
}

// Encode returns a copy of h. Its consumer and its MessageID are the audit
// entry's.
func Encode(h *yekbar.HeldMessage) ([]byte, error) {
	m := &h.Message
	payload, payloadAt := m.Payload, (*int)(nil)
	if len(payload) > 0 && len(payload)+len(h.Raw) >= shareFrom {
		if at := bytes.Index(h.Raw, payload); at >= 0 {
			payload, payloadAt = nil, &at
		}
	}
	line, err := json.Marshal(head{
		State: h.State, Reason: h.Reason, Errors: h.Errors, Attempts: h.Attempts, Ordered: h.Ordered, Position: h.Position, At: h.At,
		Topic: sqlvalue.EncodeText(m.Topic), OrderingKey: sqlvalue.EncodeText(m.OrderingKey), ID: sqlvalue.EncodeText(m.ID), Source: sqlvalue.EncodeText(m.Source),
		Type: sqlvalue.EncodeText(m.Type), Subject: sqlvalue.EncodeText(m.Subject), Time: sqlvalue.EncodeTime(m.Time), Header: sqlvalue.EncodeHeader(m.Header),
		Fingerprint: h.Fingerprint, PayloadBytes: size(m.Payload), RawBytes: size(h.Raw), PayloadAt: payloadAt,
	})
	if err != nil {
		return nil, fmt.Errorf("yekbar: a copy of message %q: %w", h.MessageID, err)
	}
	return bytes.Join([][]byte{line, []byte("\n"), payload, h.Raw}, nil), nil
}

func size(b []byte) *int {
	if b == nil {
		return nil
	}
	n := len(b)
	return &n
}

var errNoCopy = errors.New("yekbar: the entry of the audit log contains no message")

// DecodeHead returns the head of a message, with only its last error. It needs only the
// first line of the copy.
func DecodeHead(detail []byte) (*storage.Head, error) {
	line, _, _ := bytes.Cut(detail, []byte("\n"))
	var c head
	if err := json.Unmarshal(line, &c); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoCopy, err)
	}
	key, err := sqlvalue.DecodeText(c.OrderingKey)
	return &storage.Head{HeldMessage: yekbar.HeldMessage{
		State: c.State, Reason: c.Reason, Errors: c.Errors[max(len(c.Errors)-1, 0):], Attempts: c.Attempts, Ordered: c.Ordered, Position: c.Position, At: c.At,
		Message: yekbar.Message{OrderingKey: key},
	}}, err
}

// Decode undoes Encode.
func Decode(detail []byte) (*yekbar.HeldMessage, error) {
	line, rest, _ := bytes.Cut(detail, []byte("\n"))
	var c head
	if err := json.Unmarshal(line, &c); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoCopy, err)
	}
	h := &yekbar.HeldMessage{
		State: c.State, Reason: c.Reason, Errors: c.Errors, Attempts: c.Attempts, Ordered: c.Ordered, Position: c.Position, At: c.At, Fingerprint: c.Fingerprint,
		Message: yekbar.Message{Topic: c.Topic, OrderingKey: c.OrderingKey, ID: c.ID, Source: c.Source, Type: c.Type, Subject: c.Subject},
	}
	if at, n := c.PayloadAt, c.PayloadBytes; at != nil {
		if n == nil || *at < 0 || *n < 0 || *n > len(rest)-*at {
			return nil, errNoCopy
		}
		h.Message.Payload = bytes.Clone(rest[*at : *at+*n])
		c.PayloadBytes = nil
	}
	for _, part := range []struct {
		size *int
		to   *[]byte
	}{{c.PayloadBytes, &h.Message.Payload}, {c.RawBytes, &h.Raw}} {
		if part.size == nil {
			continue
		}
		if *part.size < 0 || *part.size > len(rest) {
			return nil, errNoCopy
		}
		*part.to, rest = rest[:*part.size:*part.size], rest[*part.size:]
	}
	return h, sqlvalue.DecodeMessage(&h.Message, c.Time, c.Header)
}
