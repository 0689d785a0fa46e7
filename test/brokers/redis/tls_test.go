package redis_test

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestRedisClientCertificate(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	c := servers.NewCertificates(t)
	_, host := startTLS(t, c, "yes")
	brokersuite.RunTLS(t, brokersuite.TLSFixture{
		Certificates: c, Topic: "orders",
		Source: func(ctx context.Context, options string) (broker.Source, error) {
			return redisbroker.OpenSource(ctx, "rediss://"+host+"/orders/inventory?ensure=true&"+options)
		},
		Publisher: func(ctx context.Context, options string) (broker.Publisher, error) {
			return redisbroker.OpenPublisher(ctx, "rediss://"+host+"?"+options)
		},
	})
}
