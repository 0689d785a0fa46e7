package webhook

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
)

func TestAdvice(t *testing.T) {
	listening := func(s *brokeradvice.Site) *brokeradvice.Site {
		s.URL = fmt.Sprintf("http://127.0.0.1:%d/orders?format=cloudevents&secret=whsec_%s", must.Get(servers.FreePort()), strings.Repeat("A", 32))
		s.PublisherURL = s.URL
		s.OpenSource = func(ctx context.Context, url string) (broker.Source, error) { return webhook.OpenSource(ctx, url) }
		s.OpenPublisher = brokeradvice.Publisher(webhook.OpenPublisher)
		return s
	}
	brokeradvice.Run(t, listening, []brokeradvice.Row[*brokeradvice.Site]{{
		Name:   "the sender's retries are unknown",
		In:     brokeradvice.Doctor,
		Says:   "how long the sender retries is its own decision",
		Follow: func(s *brokeradvice.Site) { s.URL += "&" + s.Cut(`such as (\w+=\w+)`)[0] },
	}})
}
