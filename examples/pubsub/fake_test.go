package pubsub

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"cloud.google.com/go/pubsub/v2/pstest"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// Google's client must find neither a real metadata server nor somebody's emulator.
func TestMain(m *testing.M) {
	metadata := httptest.NewServer(http.NotFoundHandler())
	defer metadata.Close()
	must.Get(0, os.Setenv("GCE_METADATA_HOST", metadata.Listener.Addr().String()))
	must.Get(0, os.Unsetenv("PUBSUB_EMULATOR_HOST"))
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

// A fake is pstest behind a proxy. It has the topic orders, with the subscription inventory.
type fake struct {
	client  *pubsub.Client
	network *proxy.Proxy
}

func startFake(t *testing.T, settings *pubsubpb.Subscription) fake {
	server := pstest.NewServerWithAddress("127.0.0.1:0")
	network := proxy.StartTCP(t, proxy.TCP{Servers: []string{server.Addr}})
	soon := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Second / 4, Multiplier: 1, MaxDelay: time.Second}, MinConnectTimeout: time.Minute}
	conn := must.Get(grpc.NewClient("passthrough:///"+network.Address(),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(), grpc.WithConnectParams(soon)))
	client := must.Get(pubsub.NewClient(t.Context(), "shop",
		option.WithGRPCConn(conn), option.WithEndpoint(network.Address()), option.WithoutAuthentication(), option.WithTelemetryDisabled()))
	settings.Name, settings.Topic = "projects/shop/subscriptions/inventory", "projects/shop/topics/orders"
	t.Cleanup(func() {
		_ = client.Close()
		// Only this ends the subscription's goroutine.
		_, _ = server.GServer.DeleteSubscription(context.Background(), &pubsubpb.DeleteSubscriptionRequest{Subscription: settings.Name})
		_ = server.Close()
	})
	for _, topic := range []string{settings.Topic, dropped} {
		must.Get(client.TopicAdminClient.CreateTopic(t.Context(), &pubsubpb.Topic{Name: topic}))
	}
	must.Get(client.SubscriptionAdminClient.CreateSubscription(t.Context(), settings))
	return fake{client, network}
}

const dropped = "projects/shop/topics/dropped"
