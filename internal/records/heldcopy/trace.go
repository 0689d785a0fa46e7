package heldcopy

import (
	"bytes"
	"encoding/json"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// Trace describes an entry of the audit log that has content. It needs only the first line
// of a copy. A damaged copy can still be found by the entry's MessageID.
func Trace(e *yekbar.AuditEntry) erasure.Trace {
	t := erasure.Trace{Place: erasure.InConsumer, Consumer: e.Consumer, MessageID: e.MessageID}
	t.SetHeldAs(e.HeldAs, e.Errors)
	if e.Consumer == "" {
		t = erasure.Trace{Place: erasure.InOutboxLog, Position: e.ID, ID: e.MessageID}
	}
	line, _, _ := bytes.Cut(e.Detail, []byte("\n"))
	if c := (head{}); audit.Of(e.Action).KeepsCopy() && json.Unmarshal(line, &c) == nil {
		m := yekbar.Message{Source: c.Source, ID: c.ID, Topic: c.Topic, OrderingKey: c.OrderingKey}
		_ = sqlvalue.DecodeMessage(&m, nil, "[]") // a damaged text stays as it is stored
		t.Source = m.Source
		t.ID = m.ID
		t.Key = m.OrderingKey
		t.SetHeldAs(c.Reason, c.Errors)
		t.Topic = m.Topic
		t.Fingerprint = c.Fingerprint
	}
	return t
}
