package servers

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Certificates has the paths of PEM files. The servers' accounts can read them.
type Certificates struct {
	CA      string // has signed Server and Client
	OtherCA string // has signed nothing
	// Server is for 127.0.0.1 and ServerName. Nodes of a cluster can also use it as clients.
	Server, ServerKey string
	// PostgreSQLKey is a copy of ServerKey that only PostgreSQL's account may read, as
	// that server demands.
	PostgreSQLKey string
	// Client has the common name ClientName.
	Client, ClientKey string
}

// ClientName is the common name of Certificates.Client.
const ClientName = "shop"

// ServerName is a host name in Certificates.Server. It resolves only where a test defines it.
const ServerName = "secure.test"

// NewCertificates makes certificates for this test.
func NewCertificates(t testing.TB) Certificates {
	t.Helper()
	f, err := openFolder()
	need(t, err)
	dir, err := os.MkdirTemp(f.run, "certificates-") //nolint:usetesting // the servers' accounts can't enter t.TempDir
	need(t, err)
	need(t, os.Chmod(dir, 0o711))
	write := func(name, kind string, der []byte, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		need(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode))
		need(t, os.Chmod(path, mode)) // whatever the umask is
		return path
	}
	type issued struct {
		template *x509.Certificate
		key      *rsa.PrivateKey
		file     string
		keyDER   []byte
	}
	issue := func(name string, c x509.Certificate, by *issued) *issued {
		c.Subject, c.NotBefore, c.NotAfter = pkix.Name{CommonName: name}, time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
		i := &issued{template: &c}
		i.key, err = rsa.GenerateKey(rand.Reader, 2048)
		need(t, err)
		if by == nil {
			by = i
		}
		der, err := x509.CreateCertificate(rand.Reader, i.template, by.template, &i.key.PublicKey, by.key)
		need(t, err)
		i.file = write(name+".pem", "CERTIFICATE", der, 0o644)
		i.keyDER, err = x509.MarshalPKCS8PrivateKey(i.key)
		need(t, err)
		return i
	}
	authority := x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	ca := issue("ca", authority, nil)
	server := issue("127.0.0.1", x509.Certificate{
		DNSNames:    []string{ServerName},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, ca)
	client := issue(ClientName, x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, ca)
	c := Certificates{
		CA: ca.file, OtherCA: issue("other-ca", authority, nil).file,
		Server: server.file, ServerKey: write("server.key", "PRIVATE KEY", server.keyDER, 0o644),
		PostgreSQLKey: write("postgresql.key", "PRIVATE KEY", server.keyDER, 0o600),
		Client:        client.file, ClientKey: write("client.key", "PRIVATE KEY", client.keyDER, 0o600),
	}
	postgres, err := unprivileged("postgres")
	need(t, err)
	need(t, postgres.own(c.PostgreSQLKey))
	return c
}
