package effect_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/effect"
)

// aborting returns a server that takes each request, and gives no answer.
func aborting(t *testing.T, http2 bool, c *tls.Config) *httptest.Server {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	s.EnableHTTP2, s.TLS, s.Config.ErrorLog = http2, c, log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

func TestARefusedClientCertificate(t *testing.T) {
	for name, c := range map[string]struct {
		version          uint16
		missing, wrapped bool
		size             int
	}{
		"TLS 1.2": {version: tls.VersionTLS12}, "TLS 1.3": {}, "missing": {missing: true},
		"a wrapped transport": {wrapped: true}, "a large body": {size: 1 << 20},
	} {
		for _, http2 := range []bool{false, true} {
			s := aborting(t, http2, &tls.Config{MaxVersion: c.version, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()})
			client, call := *s.Client(), someCall()
			if !c.missing {
				client.Transport.(*http.Transport).TLSClientConfig.Certificates = s.TLS.Certificates
			}
			if c.wrapped {
				client.Transport = struct{ http.RoundTripper }{client.Transport}
			}
			call.Payload = make([]byte, 1+c.size)
			if _, err := (effect.HTTP{URL: s.URL, Client: &client}).Do(t.Context(), call); kindOf(err) != "unreachable" {
				t.Errorf("%s, HTTP/2 %v: the call is %s: %v", name, http2, kindOf(err), err)
			}
		}
	}
}

func TestNoAnswerAfterAnAcceptedCertificateIsUnclear(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		s := aborting(t, http2, &tls.Config{ClientAuth: tls.RequireAnyClientCert})
		s.Client().Transport.(*http.Transport).TLSClientConfig.Certificates = s.TLS.Certificates
		if _, err := (effect.HTTP{URL: s.URL, Client: s.Client()}).Do(t.Context(), someCall()); kindOf(err) != "unclear" {
			t.Errorf("HTTP/2 %v: the call is %s: %v", http2, kindOf(err), err)
		}
	}
}

func TestARefusedCertificateSaysNothingOfAnEarlierTry(t *testing.T) {
	first, second := aborting(t, false, nil), aborting(t, false, &tls.Config{ClientAuth: tls.RequireAnyClientCert})
	failover := transportFunc(func(r *http.Request) (*http.Response, error) {
		_, _ = first.Client().Transport.RoundTrip(r)
		r = r.Clone(r.Context())
		r.URL.Host = strings.TrimPrefix(second.URL, "https://")
		return second.Client().Transport.RoundTrip(r)
	})
	if _, err := post(t.Context(), effect.HTTPClient(&http.Client{Transport: failover}), first.URL, ""); kindOf(err) != "unclear" {
		t.Errorf("the call is %s: %v", kindOf(err), err)
	}
}
