package outbox

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

// TestResentOnPurpose publishes messages with Message.Resend to brokers that drop
// repeats. They must keep such a message, once for each value of Resend.
func TestResentOnPurpose(t *testing.T) {
	for _, name := range []string{"NATS", "SQS FIFO"} {
		t.Run(name, func(t *testing.T) {
			s := siteNamed(name)
			to := s.prepare(t, s.shared(t))
			to.publisher = strings.TrimSuffix(to.publisher, "?accept_repeats=true")
			p := s.publisherTo(t, to)
			for _, m := range []*yekbar.Message{{ID: "m-1"}, {ID: "m-1"}, {ID: "m-1", Resend: "2"}, {ID: "m-1", Resend: "2"}, {ID: "end"}} {
				m.Topic, m.OrderingKey, m.Payload = to.topic, "k", []byte("x")
				if err := p.Publish(t.Context(), []*yekbar.Message{m}); err != nil {
					t.Fatal(err)
				}
			}
			if to.arrivals.begin != nil {
				to.arrivals.begin()
			}
			var ids string
			await.True(t, time.Minute, "the last message", func() bool {
				all, err := to.arrivals.list()
				if err != nil {
					t.Fatal(err)
				}
				ids = ""
				for _, m := range all {
					ids += m.id + " "
				}
				return strings.HasSuffix(ids, "end ")
			})
			if want := "m-1 m-1 end "; ids != want {
				t.Errorf("%sarrived, want %s", ids, want)
			}
		})
	}
}
