package mqtt_test

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestClientCertificate(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	c := servers.NewCertificates(t)
	url := servers.StartMosquittoTLS(t, c)
	brokersuite.RunTLS(t, brokersuite.TLSFixture{
		Certificates: c, Topic: "orders",
		Source: func(ctx context.Context, options string) (broker.Source, error) {
			return mqttbroker.OpenSource(ctx, url+"/orders?client_id=inventory&"+options)
		},
		Publisher: func(ctx context.Context, options string) (broker.Publisher, error) {
			return mqttbroker.OpenPublisher(ctx, url+"?"+options)
		},
	})
}
