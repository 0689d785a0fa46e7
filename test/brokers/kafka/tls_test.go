package kafka_test

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestClientCertificate(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	c := servers.NewCertificates(t)
	url := servers.StartKafkaTLS(t, c)
	brokersuite.RunTLS(t, brokersuite.TLSFixture{
		Certificates: c, Topic: "orders",
		Source: func(ctx context.Context, options string) (broker.Source, error) {
			return kafkabroker.OpenSource(ctx, url+"/orders/inventory?ensure=true&"+options)
		},
		Publisher: func(ctx context.Context, options string) (broker.Publisher, error) {
			return kafkabroker.OpenPublisher(ctx, url+"?"+options)
		},
	})
}
