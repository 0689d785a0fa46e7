package brokerurl

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// certificate writes a self-signed certificate for 127.0.0.1, and its key, into
// files.
func certificate(t *testing.T) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{{127, 0, 0, 1}}, DNSNames: []string{"broker.example"},
		IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := errors.Join(
		os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return cert, key
}

// A client and a server with certificates connect. Both are configured only by
// their URLs.
func TestTLS(t *testing.T) {
	cert, key := certificate(t)
	server, err := parse(t, "https://h?tls_ca="+cert+"&tls_cert="+cert+"&tls_key="+key).ServerTLS()
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp4", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "hello") // the client checks whether it arrives
			_ = c.Close()
		}
	}()
	for options, ok := range map[string]bool{
		"tls_ca=" + cert + "&tls_cert=" + cert + "&tls_key=" + key:                                     true,
		"tls_ca=" + cert + "&tls_cert=" + cert + "&tls_key=" + key + "&tls_server_name=broker.example": true,
		"tls_ca=" + cert + "&tls_cert=" + cert + "&tls_key=" + key + "&tls_server_name=other.example":  false,
		"tls_insecure=development&tls_cert=" + cert + "&tls_key=" + key:                                true,
		"tls_cert=" + cert + "&tls_key=" + key:                                                         false,
		"tls_ca=" + cert:                                                                               false,
	} {
		c, err := parse(t, "amqps://h?"+options).TLS(nil)
		if err != nil {
			t.Fatal(err)
		}
		err = func() error {
			conn, err := tls.Dial("tcp4", l.Addr().String(), c)
			if err != nil {
				return err
			}
			_, err = io.ReadAll(conn)
			return errors.Join(err, conn.Close())
		}()
		if (err == nil) != ok {
			t.Errorf("%s: %v", options, err)
		}
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	<-served
}

func TestTLSRefuses(t *testing.T) {
	cert, key := certificate(t)
	for raw, want := range map[string]string{
		"amqp://h?tls_ca=" + cert:                           "does not encrypt",
		"amqps://h?tls_ca=" + key:                           "PEM",
		"amqps://h?tls_ca=/nowhere":                         "/nowhere",
		"amqps://h?tls_cert=" + cert:                        "go together",
		"amqps://h?tls_cert=" + key + "&tls_key=" + key:     "tls_cert",
		"amqps://h?tls_insecure=true":                       "reason",
		"amqps://h?tls_insecure=%20":                        "reason",
		"amqps://h?tls_ca=/nowhere&tls_insecure=&tls_key=x": "go together",
	} {
		if _, err := parse(t, raw).TLS(nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", raw, err, want)
		}
	}
	if c, err := parse(t, "amqp://h").TLS(nil); c != nil || err != nil {
		t.Errorf("%v, %v", c, err)
	}
	if _, err := parse(t, "https://h").ServerTLS(); err == nil {
		t.Error("a server without a certificate")
	}
}

func TestCleanNamesOptionsOfTLS(t *testing.T) {
	reset := &net.OpError{Op: "write", Err: syscall.EPIPE}
	for _, c := range []struct {
		url  string
		base *tls.Config
		err  error
		want string // once in the text; "": no advice
	}{
		{"tls://h", nil, x509.UnknownAuthorityError{}, "tls_ca"},
		{"tls://h", nil, reset, "tls_cert"},
		{"tls://h", &tls.Config{Certificates: make([]tls.Certificate, 1)}, reset, ""},
		{"tls://h", nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, ""},
		{"tls://h", nil, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, ""},
		{"nats://h", nil, reset, ""},
	} {
		u, err := Parse(c.url, "nats", "tls")
		if err == nil {
			_, err = u.TLS(c.base)
		}
		if err != nil {
			t.Fatal(err)
		}
		got := u.Clean(u.Clean(c.err))
		if advice := strings.TrimPrefix(got.Error(), c.err.Error()); strings.Count(advice, c.want) != 1 || !errors.Is(got, c.err) {
			t.Errorf("%s: Clean returned %q, want the advice %q", c.url, got, c.want)
		}
	}
}
