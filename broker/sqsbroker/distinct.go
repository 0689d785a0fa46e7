package sqsbroker

import (
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/yekbar-go/yekbar/broker"
)

var _ broker.Distinct = (*Source)(nil)

// QueueIDs implements broker.Distinct. On AWS the ID is the queue's ARN. Other servers make
// their ARNs up, so there it also has the addresses.
func (s *Source) QueueIDs() []string {
	if s.queue.arn != "" && strings.Contains(s.queue.url, ".amazonaws.com") {
		return []string{s.queue.arn}
	}
	return []string{s.queue.arn + " " + s.queue.url + " " + aws.ToString(s.client.Options().BaseEndpoint)}
}
