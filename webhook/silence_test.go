package webhook_test

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memhost"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/webhook"
)

func TestThePublisherLeavesASilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := memhost.Start(t, func(http.ResponseWriter, *http.Request) {})
		p := publisher(t, webhook.PublisherConfig{URL: memhost.URL, Format: webhook.CloudEvents, Transport: host.Transport(2)})
		order := []*yekbar.Message{{ID: "1", Topic: "orders", Source: "/shop", Type: "placed"}}
		must.Succeed(t, p.Publish(t.Context(), order))

		host.Vanish(0)
		if err := p.Publish(t.Context(), order); !errors.Is(err, broker.ErrOutage) {
			t.Errorf("the message in the silent connection has the error %v, want an outage", err)
		}
		must.Succeed(t, p.Publish(t.Context(), order))
	})
}
