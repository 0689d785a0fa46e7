package sqsbroker

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

// originOf returns the SNS topic that a message comes from, and when SNS or EventBridge first
// had it. Each is zero if the body doesn't tell. Both services can replay a message from an
// archive after months, and it is then new to SQS.
func originOf(in *types.Message) (topic string, at time.Time) {
	if e := findEnvelope(in); e != nil {
		// A malformed timestamp leaves the time zero.
		at, _ = time.Parse(time.RFC3339, e.Timestamp)
		return e.TopicARN, at
	}

	// This runs for each message, so two cheap checks come before the parsing of JSON.
	body := aws.ToString(in.Body)
	if len(in.MessageAttributes) > 0 || !strings.Contains(body, `"replay-name"`) {
		return "", time.Time{}
	}

	var event struct {
		Replay string    `json:"replay-name"`
		Type   string    `json:"detail-type"`
		Time   time.Time `json:"time"`
	}
	err := json.Unmarshal([]byte(body), &event)
	if isReplayedEvent := err == nil && event.Replay != "" && event.Type != ""; isReplayedEvent {
		return "", event.Time
	}
	return "", time.Time{}
}
