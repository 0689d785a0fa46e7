package rabbit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestClientCertificates has a server that takes the user's name from the certificate.
func TestClientCertificates(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	files, foreign := servers.NewCertificates(t), servers.NewCertificates(t)
	port, err := servers.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	host := fmt.Sprint("127.0.0.1:", port)
	server := servers.StartRabbitMQ(t, servers.Options{Settings: map[string]string{
		"listeners.ssl.1": host, "ssl_options.cacertfile": files.CA, "ssl_options.certfile": files.Server, "ssl_options.keyfile": files.ServerKey,
		"ssl_options.verify": "verify_peer", "ssl_options.fail_if_no_peer_cert": "true",
		"auth_mechanisms.1": "PLAIN", "auth_mechanisms.2": "EXTERNAL", "ssl_cert_login_from": "common_name",
	}})
	ctl(t, server, "eval", addUser(servers.ClientName, ".*", ".*", ".*")+".")
	brokersuite.RunTLS(t, brokersuite.TLSFixture{
		Certificates: files, Topic: "orders",
		Source: func(ctx context.Context, options string) (broker.Source, error) {
			return rabbitbroker.OpenSource(ctx, "amqps://"+host+"?queue=orders&ensure=true&"+options)
		},
		Publisher: func(ctx context.Context, options string) (broker.Publisher, error) {
			return rabbitbroker.OpenPublisher(ctx, "amqps://"+host+"?"+options)
		},
	})

	with := func(certificate, key string) string {
		return fmt.Sprintf("amqps://%s?tls_ca=%s&tls_cert=%s&tls_key=%s", host, files.CA, certificate, key)
	}
	for name, wrong := range map[string]struct {
		url, advice string
		outage      bool
	}{
		"a password and no certificate": {"amqps://shop:shop@" + host + "?tls_ca=" + files.CA, "tls_cert", false},
		"a certificate of another CA":   {with(foreign.Client, foreign.ClientKey), "refuses the client's certificate", false},
		// The server refuses a login by closing the connection, as it does when it stops.
		"a certificate of no user": {with(files.Server, files.ServerKey), "certificate's name", true},
	} {
		_, sourceErr := rabbitbroker.OpenSource(t.Context(), wrong.url+"&queue=orders")
		_, publisherErr := rabbitbroker.OpenPublisher(t.Context(), wrong.url)
		for _, err := range []error{sourceErr, publisherErr} {
			if err == nil || errors.Is(err, broker.ErrOutage) != wrong.outage || !strings.Contains(err.Error(), wrong.advice) {
				t.Errorf("%s: %v; want an error with %q, an outage: %v", name, err, wrong.advice, wrong.outage)
			}
		}
	}
}
