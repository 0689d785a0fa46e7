package sqsbroker

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/broker/cloudevents"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// binding reads and writes the attributes of CloudEvents. It is the one for HTTP:
// CloudEvents has none for SQS, and the percent-encoding of HTTP uses only
// characters that an SQS attribute can have.
var binding = cloudevents.HTTP

// Attributes that only this package uses. A message can have ten attributes, and
// its fields need seven.
const (
	// headersAttribute has all headers as a JSON array of [name, value]. Values
	// that are not UTF-8 are written as "base64:…".
	headersAttribute = "yekbar-headers"
	// encodingAttribute says how the payload is written in the body. Without it,
	// the body is the payload.
	encodingAttribute = "yekbar-encoding"

	encodingBase64 = "base64"
	encodingEmpty  = "empty" // SQS accepts no empty body
)

// ownGroup is the beginning of the message group of a message without ordering key.
// Each has its own group.
const ownGroup = "yekbar-lone-"

func systemAttribute(m *types.Message, name types.MessageSystemAttributeName) string {
	return m.Attributes[string(name)]
}

func messageID(m *types.Message) string { return aws.ToString(m.MessageId) }

// Decode returns the message in a record that you have received without a [Source], for example
// in AWS Lambda. queue is the queue's name, without its account or URL. The record needs all its
// message attributes.
//
// The message is the same as that of a Source without UnwrapSNS, so it has the same claim key.
// An error means that the record is malformed, so trying again doesn't help.
func Decode(queue string, record types.Message) (*yekbar.Message, error) {
	origin, _ := originOf(&record)
	return readRecord(decode, queue, &record, origin)
}

// readRecord calls decode or decodeSNS. origin is the SNS topic, or "".
func readRecord(read func(string, *types.Message) (*yekbar.Message, error), queue string, in *types.Message, origin string) (*yekbar.Message, error) {
	m, err := read(queue, in)
	if err != nil {
		return nil, fmt.Errorf("yekbar/broker/sqsbroker: message %s of the queue %q: %w", messageID(in), queue, err)
	}
	if origin != "" {
		m.Header.Set(yekbar.OriginHeader, origin)
	}
	return m, nil
}

// decode returns the message that was received from a queue.
func decode(queue string, in *types.Message) (*yekbar.Message, error) {
	m := &yekbar.Message{Topic: queue}

	// Each attribute becomes a header, except for the two attributes of this package.
	var encoding, packedHeaders string
	for _, name := range slices.Sorted(maps.Keys(in.MessageAttributes)) {
		value := attributeValue(in.MessageAttributes[name])
		switch name {
		case encodingAttribute:
			encoding = string(value)
		case headersAttribute:
			packedHeaders = string(value)
		default:
			m.Header = append(m.Header, yekbar.HeaderField{Name: name, Value: value})
		}
	}

	payload, err := decodeBody(aws.ToString(in.Body), encoding)
	if err != nil {
		return nil, err
	}
	m.Payload = payload

	if _, err := binding.ReadMessage(m); err != nil {
		return nil, err
	}

	if packedHeaders != "" {
		headers, err := sqlvalue.DecodeHeader(packedHeaders)
		if err != nil {
			return nil, fmt.Errorf("its attribute %s: %w", headersAttribute, err)
		}
		m.Header = append(m.Header, headers...)
	}

	// In a standard queue the group is a tenant (AWS, "fair queues") and has no order.
	group := systemAttribute(in, types.MessageSystemAttributeNameMessageGroupId)
	groupIsKey := isFIFO(queue) && !strings.HasPrefix(group, ownGroup)
	if m.OrderingKey == "" && groupIsKey {
		m.OrderingKey = group
	}
	return m, nil
}

// decodeBody returns the payload. encoding is the value of encodingAttribute, or "".
func decodeBody(body, encoding string) ([]byte, error) {
	switch encoding {
	case "":
		return []byte(body), nil
	case encodingBase64:
		payload, err := base64.StdEncoding.Strict().DecodeString(body)
		if err != nil {
			return nil, fmt.Errorf("its body is not base64, although the attribute %s says so: %w", encodingAttribute, err)
		}
		return payload, nil
	case encodingEmpty:
		return []byte{}, nil
	default:
		return nil, fmt.Errorf("its attribute %s is %q: only base64 and empty are supported", encodingAttribute, encoding)
	}
}

func attributeValue(v types.MessageAttributeValue) []byte {
	if v.StringValue != nil {
		return []byte(*v.StringValue)
	}
	return v.BinaryValue
}

// raw returns a line for each attribute, an empty line and the body. It is the same
// for each delivery of a message.
func raw(in *types.Message) []byte {
	var b []byte
	for _, name := range slices.Sorted(maps.Keys(in.MessageAttributes)) {
		b = fmt.Appendf(b, "%s: %s\n", name, attributeValue(in.MessageAttributes[name]))
	}
	if len(b) > 0 {
		b = append(b, '\n')
	}
	return append(b, aws.ToString(in.Body)...)
}

// An outgoing is a message in the form in which SQS stores it.
type outgoing struct {
	body            string
	attributes      map[string]types.MessageAttributeValue
	size            int // as SQS counts it: the body, and the names, types and values of attributes
	group           string
	deduplicationID string
}

// encode returns the SQS message for m. Fields of m take precedence over headers
// with the same meaning.
func encode(m *yekbar.Message, acceptRepeats bool) (*outgoing, error) {
	o := &outgoing{attributes: map[string]types.MessageAttributeValue{}}

	fields, err := binding.Write(m)
	if err != nil {
		return nil, err
	}
	for _, f := range fields {
		o.addText(f.Name, string(f.Value))
	}

	var rest yekbar.Header
	for _, f := range binding.Sent(m) {
		if !binding.Owns(f.Name) {
			rest = append(rest, f)
		}
	}
	if len(rest) > 0 {
		o.addBinary(headersAttribute, []byte(sqlvalue.EncodeHeader(rest)))
	}

	switch {
	case len(m.Payload) == 0:
		o.body = encodingEmpty
		o.addText(encodingAttribute, encodingEmpty)
	case isText(m.Payload):
		o.body = string(m.Payload)
	default:
		o.body = base64.StdEncoding.EncodeToString(m.Payload)
		o.addText(encodingAttribute, encodingBase64)
	}
	o.size += len(o.body)

	o.group = validID(m.OrderingKey)
	if m.OrderingKey == "" {
		o.group = ownGroup + rand.Text()
	}

	// SQS drops a message whose deduplication ID it has seen in the last 5 minutes.
	o.deduplicationID = adapter.RepeatID(m)
	if o.deduplicationID == "" || acceptRepeats {
		o.deduplicationID = rand.Text()
	}
	return o, nil
}

func (o *outgoing) addText(name, value string) {
	o.attributes[name] = types.MessageAttributeValue{DataType: aws.String("String"), StringValue: aws.String(value)}
	o.size += len(name) + len("String") + len(value)
}

func (o *outgoing) addBinary(name string, value []byte) {
	o.attributes[name] = types.MessageAttributeValue{DataType: aws.String("Binary"), BinaryValue: value}
	o.size += len(name) + len("Binary") + len(value)
}

// isText reports whether SQS delivers a payload unchanged as a body. It permits the
// characters of XML 1.0 in UTF-8 (AWS, "SendMessage"). The carriage return is one
// of them, but an XML parser turns it into a line feed.
func isText(p []byte) bool {
	for len(p) > 0 {
		r, size := utf8.DecodeRune(p)
		isMalformed := r == utf8.RuneError && size == 1
		isControl := r < ' ' && r != '\t' && r != '\n'
		isNoncharacter := r == 0xfffe || r == 0xffff
		if isMalformed || isControl || isNoncharacter {
			return false
		}
		p = p[size:]
	}
	return true
}

// validID returns s if it is valid as message group and deduplication ID: at most
// 128 visible ASCII characters (AWS, "SendMessage"). Otherwise it returns a hash.
// Different texts get different IDs.
func validID(s string) string {
	const hashed = "sha256:"
	invalid := func(r rune) bool { return r <= ' ' || r > '~' }
	isValid := len(s) <= 128 && !strings.ContainsFunc(s, invalid)

	// A text that looks like an ID of this package is hashed too, so that the two can't collide.
	isReserved := strings.HasPrefix(s, hashed) || strings.HasPrefix(s, ownGroup)
	if isValid && !isReserved {
		return s
	}

	sum := sha256.Sum256([]byte(s))
	return hashed + hex.EncodeToString(sum[:])
}
