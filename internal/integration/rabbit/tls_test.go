package rabbit_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/integration/servers"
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
	address := func(user, ca, certificate, key string) string {
		url := fmt.Sprintf("amqps://%s%s?tls_ca=%s", user, host, ca)
		if certificate != "" {
			url += fmt.Sprintf("&tls_cert=%s&tls_key=%s", certificate, key)
		}
		return url
	}

	right := address("", files.CA, files.Client, files.ClientKey)
	source, err := rabbitbroker.OpenSource(t.Context(), right+"&queue=orders&ensure=true")
	if err != nil {
		t.Fatal(err)
	}
	defer closeInTime(t, source)
	p, err := rabbitbroker.OpenPublisher(t.Context(), right)
	if err != nil {
		t.Fatal(err)
	}
	defer closeInTime(t, p)
	if err := p.Publish(t.Context(), messages("orders", 1, 1)); err != nil {
		t.Fatal(err)
	}
	ackAll(t, receive(t, source, 1)...)

	for name, wrong := range map[string]struct{ url, advice string }{
		"the wrong CA":                 {address("", files.OtherCA, files.Client, files.ClientKey), "tls_ca"},
		"no certificate":               {address("shop:shop@", files.CA, "", ""), "tls_cert"},
		"neither certificate nor user": {address("", files.CA, "", ""), "tls_cert"},
		"a certificate of another CA":  {address("", files.CA, foreign.Client, foreign.ClientKey), "tls_cert"},
		"a certificate of no user":     {address("", files.CA, files.Server, files.ServerKey), "certificate's name"},
	} {
		_, sourceErr := rabbitbroker.OpenSource(t.Context(), wrong.url+"&queue=orders")
		_, publisherErr := rabbitbroker.OpenPublisher(t.Context(), wrong.url)
		for _, err := range []error{sourceErr, publisherErr} {
			// The server refuses a login by closing the connection, as it does when it stops.
			outage := strings.HasSuffix(name, "no user")
			if err == nil || errors.Is(err, broker.ErrOutage) != outage || !strings.Contains(err.Error(), wrong.advice) {
				t.Errorf("%s: %v; want an error with %q, an outage: %v", name, err, wrong.advice, outage)
			}
		}
	}
}
