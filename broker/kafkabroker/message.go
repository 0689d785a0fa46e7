package kafkabroker

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
)

// binding says how Kafka spells the attributes of CloudEvents.
var binding = cloudevents.Kafka

// TombstoneHeader marks a message whose record has no value (null). In a compacted topic
// such a record deletes its key, which an empty value does not. The header is never sent: a
// received tombstone gets it, so that it is still known as one after it was stored and
// replayed. A message with this header and an empty payload is published as a tombstone.
const TombstoneHeader = "yekbar-kafka-tombstone"

// hexKey begins an ordering key that has a record's key in hexadecimal.
const hexKey = "hex:"

const (
	specVersionHeader  = "ce_specversion"
	partitionKeyHeader = "ce_partitionkey"
)

// Tombstone reports whether m is a record without a value.
func Tombstone(m *yekbar.Message) bool {
	return len(m.Payload) == 0 && len(m.Header.Values(TombstoneHeader)) > 0
}

// IDAdvice implements broker.Advised.
func (d *delivery) IDAdvice() string { return idAdvice(d.record) }

// IDAdvice implements broker.Advised.
func (d *shareDelivery) IDAdvice() string { return idAdvice(d.record) }

func idAdvice(r *kgo.Record) string {
	if r.Value != nil {
		return ""
	}
	return "it is a tombstone: to skip these, set yekbar.Config.Ignore to kafkabroker.Tombstone, and replay it"
}

// decode returns the message of a record.
func decode(r *kgo.Record) (*yekbar.Message, error) {
	m := &yekbar.Message{Topic: r.Topic, Payload: slices.Clone(r.Value)}
	for _, h := range r.Headers {
		if h.Key == TombstoneHeader {
			continue // only this package sets it
		}
		m.Header = append(m.Header, yekbar.HeaderField{Name: h.Key, Value: slices.Clone(h.Value)})
	}

	// A record without a value can't be a structured event, so only its headers are read.
	var err error
	if r.Value == nil {
		err = binding.Read(m.Header, m)
	} else {
		_, err = binding.ReadMessage(m)
	}
	if err != nil {
		return nil, err
	}

	// The record's key decides the partition and so the order. It wins over the attribute.
	if len(r.Key) > 0 {
		m.OrderingKey = orderingKey(r.Key)
	}

	if r.Value == nil {
		m.Header.Add(TombstoneHeader, "true")
	}
	return m, nil
}

// orderingKey returns a record's key as text. It writes the key in hexadecimal if it is no
// text, or if recordKey would turn the text into other bytes.
func orderingKey(key []byte) string {
	isText := utf8.Valid(key) && !slices.Contains(key, 0)
	if !isText || !bytes.Equal(recordKey(string(key)), key) {
		return hexKey + hex.EncodeToString(key)
	}
	return string(key)
}

// recordKey returns the record's key for an ordering key. It undoes orderingKey, so that a
// forwarded message keeps its key's bytes, its partition, and its place in a compacted
// topic.
func recordKey(text string) []byte {
	if digits, ok := strings.CutPrefix(text, hexKey); ok {
		if key, err := hex.DecodeString(digits); err == nil && orderingKey(key) == text {
			return key
		}
	}
	return []byte(text)
}

// raw returns a record as text: where it is, its key and headers quoted, each on one line,
// and then the value. The text is the same for each delivery.
func raw(r *kgo.Record) []byte {
	b := fmt.Appendf(nil, "record: %s/%d/%d\n", r.Topic, r.Partition, r.Offset)
	if r.Key != nil {
		b = fmt.Appendf(b, "key: %q\n", r.Key)
	}
	for _, h := range r.Headers {
		b = fmt.Appendf(b, "header: %q %q\n", h.Key, h.Value)
	}
	if r.Value == nil {
		return append(b, "no value\n"...)
	}
	return append(append(b, '\n'), r.Value...)
}

// encode returns the record for m. If a field of m and a header say the same thing, the
// field wins.
func encode(m *yekbar.Message) (*kgo.Record, error) {
	if m.Topic == "" {
		return nil, errors.New("the message has no topic")
	}

	r := &kgo.Record{Topic: m.Topic, Value: m.Payload}
	if m.OrderingKey != "" {
		r.Key = recordKey(m.OrderingKey)
	}

	attributes, err := binding.Write(m)
	if err != nil {
		return nil, err
	}

	// Programs that read events expect the attribute partitionkey even if the record's key is the
	// same. A key that is no text can't be an attribute.
	isEvent := attributes.Get(specVersionHeader) != ""
	sendsKeyAttribute := isEvent && string(r.Key) == m.OrderingKey
	for _, f := range attributes {
		if f.Name != partitionKeyHeader || sendsKeyAttribute {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: f.Name, Value: f.Value})
		}
	}

	for _, f := range binding.Sent(m) {
		if f.Name == TombstoneHeader || binding.Owns(f.Name) {
			continue
		}
		if !utf8.ValidString(f.Name) {
			return nil, fmt.Errorf("the header %q can't be sent to Kafka: its name is not UTF-8", f.Name)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: f.Name, Value: f.Value})
	}

	// A nil value deletes its key in a compacted topic. A nil payload must not do that by accident.
	switch {
	case Tombstone(m):
		r.Value = nil
	case r.Value == nil:
		r.Value = []byte{}
	}
	return r, nil
}
