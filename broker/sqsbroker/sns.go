package sqsbroker

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
)

// An envelope is the JSON in which SNS sends a message unless the subscription has raw
// delivery (AWS, "Parsing Amazon SNS message formats").
type envelope struct {
	Type       string          `json:"Type"`
	MessageID  string          `json:"MessageId"`
	TopicARN   string          `json:"TopicArn"`
	Subject    string          `json:"Subject"`
	Timestamp  string          `json:"Timestamp"`
	Message    *string         `json:"Message"`
	Attributes json.RawMessage `json:"MessageAttributes"`
}

// findEnvelope returns nil if the message is no envelope. It doesn't look for a signature,
// because FIFO topics send none.
func findEnvelope(in *types.Message) *envelope {
	// SNS puts all attributes inside the envelope. So a message with attributes comes from somebody
	// else, who may have forwarded an envelope under an ID of their own.
	if len(in.MessageAttributes) > 0 {
		return nil
	}

	// This saves the parsing of most other bodies.
	body := aws.ToString(in.Body)
	if !strings.Contains(body, `"arn:`) {
		return nil
	}

	var e envelope
	if err := json.Unmarshal([]byte(body), &e); err != nil {
		return nil
	}

	isComplete := e.Type != "" && e.MessageID != "" && e.Message != nil && strings.HasPrefix(e.TopicARN, "arn:")
	if !isComplete {
		return nil
	}
	return &e
}

// decodeSNS is decode for a queue that may have envelopes.
func decodeSNS(queue string, in *types.Message) (*yekbar.Message, error) {
	e := findEnvelope(in)
	if e == nil {
		return decode(queue, in)
	}
	if e.Type != "Notification" {
		return nil, fmt.Errorf("SNS has sent a %.40q of the topic %.400q, not a message: if you want that subscription, confirm it with the Token in the body (aws sns confirm-subscription); then discard this", e.Type, e.TopicARN)
	}

	attributes, err := e.attributes()
	if err != nil {
		return nil, err
	}

	// Raw delivery sends the same body and attributes, so both ways lead to the same claim.
	m, err := decode(queue, &types.Message{Body: e.Message, MessageAttributes: attributes, Attributes: in.Attributes})
	if err != nil {
		return nil, fmt.Errorf("inside its SNS envelope: %w", err)
	}

	m.ID = cmp.Or(m.ID, e.MessageID)

	setHeader := func(name, value string) {
		if value != "" {
			m.Header.Set(name, value)
		}
	}
	setHeader("sns-message-id", e.MessageID)
	setHeader("sns-topic-arn", e.TopicARN)
	setHeader("sns-subject", e.Subject)
	setHeader("sns-timestamp", e.Timestamp)
	return m, nil
}

// attributes returns the attributes as SQS has them after a raw delivery. In an envelope
// every value is a text, also that of a Number or a String.Array.
func (e *envelope) attributes() (map[string]types.MessageAttributeValue, error) {
	var wrapped map[string]struct{ Type, Value string }
	if e.Attributes != nil {
		if err := json.Unmarshal(e.Attributes, &wrapped); err != nil {
			return nil, fmt.Errorf("the MessageAttributes of its SNS envelope: %w", err)
		}
	}

	attributes := map[string]types.MessageAttributeValue{}
	for name, a := range wrapped {
		value := []byte(a.Value)

		// A label may follow the type, as in Binary.gif.
		if strings.HasPrefix(a.Type, "Binary") {
			var err error
			value, err = base64.StdEncoding.DecodeString(a.Value)
			if err != nil {
				return nil, fmt.Errorf("the binary attribute %.256q of its SNS envelope: %w", name, err)
			}
		}
		attributes[name] = types.MessageAttributeValue{BinaryValue: value}
	}
	return attributes, nil
}

// IDAdvice implements broker.Advised.
func (d *delivery) IDAdvice() string {
	if d.source.config.UnwrapSNS || findEnvelope(d.msg) == nil {
		return ""
	}
	return "it is an SNS envelope: set unwrap_sns=true in the URL, or sqsbroker.SourceConfig.UnwrapSNS. Then send it to the queue again: a replay doesn't unwrap it"
}
