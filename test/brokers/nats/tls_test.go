package nats

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// startTLS starts a server that demands client certificates, and has the stream ORDERS. own
// has the options of TLS with which a client can connect.
func startTLS(t *testing.T, c servers.Certificates, handshakeFirst bool) (url, own string) {
	t.Helper()
	url = servers.StartNATSTLS(t, c, handshakeFirst)
	own = fmt.Sprintf("tls_ca=%s&tls_cert=%s&tls_key=%s", c.CA, c.Client, c.ClientKey)
	u, err := brokerurl.Parse(fmt.Sprintf("%s?%s&handshake_first=%t", url, own, handshakeFirst), "tls")
	if err != nil {
		t.Fatal(err)
	}
	nc, err := natsbroker.ConnectURL(u)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err == nil {
		err = natsbroker.EnsureStream(t.Context(), js, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return url, own
}

// TestClientCertificate uses a server that begins in plain text, and one that begins with
// TLS. If the URL is for the other kind, the error must name the option.
func TestClientCertificate(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	c := servers.NewCertificates(t)
	for _, first := range []bool{false, true} {
		option := fmt.Sprintf("handshake_first=%t&", first)
		t.Run(fmt.Sprint("handshake_first ", first), func(t *testing.T) {
			t.Parallel()
			url, own := startTLS(t, c, first)
			brokersuite.RunTLS(t, brokersuite.TLSFixture{
				Certificates: c, Topic: "orders",
				Source: func(ctx context.Context, options string) (broker.Source, error) {
					return natsbroker.OpenSource(ctx, url+"/ORDERS/inventory?ensure=true&"+option+options)
				},
				Publisher: func(ctx context.Context, options string) (broker.Publisher, error) {
					return natsbroker.OpenPublisher(ctx, url+"?"+option+options)
				},
			})
			_, err := natsbroker.OpenPublisher(t.Context(), fmt.Sprintf("%s?%s&handshake_first=%t", url, own, !first))
			if err == nil || !strings.Contains(err.Error(), "handshake_first=true") {
				t.Errorf("with handshake_first=%t, OpenPublisher returned %v", !first, err)
			}
		})
	}
}
