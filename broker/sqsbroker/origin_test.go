package sqsbroker

import (
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/yekbar-go/yekbar"
)

func TestOriginAndAge(t *testing.T) {
	t.Parallel()
	const arn = "arn:aws:sns:eu-west-1:1:orders"
	first := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	sent := first.AddDate(0, 0, 90)
	for _, c := range []struct {
		body, origin string
		at           time.Time
	}{
		{notification + `,"Timestamp":"2026-01-01T00:00:00.000Z"}`, arn, first},
		{notification + `,"Timestamp":"2027-01-01T00:00:00.000Z"}`, arn, sent},
		{notification + `,"Timestamp":"yesterday"}`, arn, sent},
		{`{"detail-type":"paid","time":"2026-01-01T00:00:00Z","replay-name":"r"}`, "", first},
		{`{"detail-type":"paid","time":"2026-01-01T00:00:00Z","detail":{"replay-name":"r"}}`, "", sent},
		{`{"TopicArn":"` + arn + `","Timestamp":"2026-01-01T00:00:00Z"}`, "", sent},
	} {
		for _, unwrap := range []bool{false, true} {
			s := &Source{queue: &queue{name: "orders"}, config: SourceConfig{UnwrapSNS: unwrap, Visibility: time.Second}, held: map[*delivery]struct{}{}}
			d := s.deliver(&types.Message{Body: &c.body, Attributes: map[string]string{"SentTimestamp": strconv.FormatInt(sent.UnixMilli(), 10)}}, time.Now())
			if m, err := d.Message(); err != nil || m.Topic != "orders" || m.Header.Get(yekbar.OriginHeader) != c.origin || !d.ReceivedAt().Equal(c.at) {
				t.Errorf("%s: got %+v of %v and %v, want the origin %q and %v", c.body, m, d.ReceivedAt(), err, c.origin, c.at)
			}
		}
	}
}
