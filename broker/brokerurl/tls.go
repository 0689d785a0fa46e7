package brokerurl

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
)

// TLS returns the configuration of a client. It is a copy of base, or new if
// base is nil, with these options:
//
//   - tls_ca: a file with the certificates that the client trusts, instead of
//     those of the system
//   - tls_cert, tls_key: files with the client's own certificate and key; they
//     are read again for each connection
//   - tls_server_name: the name that the server's certificate must have, if it
//     is not the host
//   - tls_insecure: don't check the server's certificate. The value is the
//     reason, such as "development". It is safer to give the certificate as
//     tls_ca.
//
// If the scheme doesn't ask for TLS (see [URL.Secure]), TLS returns nil, and an
// error if one of the options is given. ServerName is empty without
// tls_server_name; client libraries then set it for each host.
func (u *URL) TLS(base *tls.Config) (*tls.Config, error) {
	ca, cert, key := u.File("tls_ca"), u.File("tls_cert"), u.File("tls_key")
	name, insecure := u.String("tls_server_name", ""), u.String("tls_insecure", "")
	if !u.Secure() {
		if ca+cert+key+name+insecure != "" {
			return nil, fmt.Errorf("%s: it has options for TLS, but the scheme %s does not encrypt; use the scheme that does", u.Name(), u.scheme)
		}
		return nil, nil //nolint:nilnil // without TLS there is no configuration
	}
	c := &tls.Config{}
	if base != nil {
		c = base.Clone()
	}
	c.MinVersion = max(c.MinVersion, tls.VersionTLS12)
	if name != "" {
		c.ServerName = name
	}
	var errs []error
	if ca != "" {
		pool, err := readCA(ca)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: the option tls_ca: %w", u.Name(), err))
		}
		c.RootCAs = pool
	}
	load, err := u.ownCertificate(cert, key)
	errs = append(errs, err)
	if load != nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return load() }
	}
	u.anonymousTLS.Store(c.GetClientCertificate == nil && len(c.Certificates) == 0)
	if insecure != "" {
		if err := isReason(insecure); err != nil {
			errs = append(errs, fmt.Errorf("%s: the option tls_insecure %w", u.Name(), err))
		}
		c.InsecureSkipVerify = true
	}
	return c, errors.Join(errs...)
}

// tlsAdvice returns the options that may repair a failed connection, or "". With
// TLS 1.3 a server refuses a client only after the handshake. The client then
// often sees only that the connection was closed.
func (u *URL) tlsAdvice(err error) string {
	var network *net.OpError
	closed := errors.Is(err, io.EOF) || (errors.As(err, &network) && network.Op != "dial" && !network.Timeout())
	switch {
	case !u.Secure():
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "; set tls_ca to the CA that has signed the server's certificate"
	case closed && u.anonymousTLS.Load():
		return "; if the server demands a client certificate, set tls_cert and tls_key"
	}
	return ""
}

// ServerTLS returns the configuration of a server, or nil if the scheme doesn't
// ask for TLS. The options tls_cert and tls_key are files with its certificate
// and key, which are read again for each connection. If tls_ca is given,
// clients need a certificate that is signed by one in this file.
func (u *URL) ServerTLS() (*tls.Config, error) {
	ca, cert, key := u.File("tls_ca"), u.File("tls_cert"), u.File("tls_key")
	if !u.Secure() {
		if ca+cert+key != "" {
			return nil, fmt.Errorf("%s: it has options for TLS, but the scheme %s does not encrypt; use the scheme that does", u.Name(), u.scheme)
		}
		return nil, nil //nolint:nilnil // without TLS there is no configuration
	}
	if cert == "" {
		return nil, fmt.Errorf("%s: a server with TLS needs the options tls_cert and tls_key", u.Name())
	}
	load, err := u.ownCertificate(cert, key)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return load() },
	}
	if ca != "" {
		if c.ClientCAs, err = readCA(ca); err != nil {
			return nil, fmt.Errorf("%s: the option tls_ca: %w", u.Name(), err)
		}
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return c, nil
}

// ownCertificate returns a function that reads the certificate and key, or nil
// if the URL has none. It has called the function once, so that a mistake is
// found at once.
func (u *URL) ownCertificate(cert, key string) (func() (*tls.Certificate, error), error) {
	switch {
	case cert == "" && key == "":
		return nil, nil //nolint:nilnil // nothing to read
	case cert == "" || key == "":
		return nil, fmt.Errorf("%s: the options tls_cert and tls_key go together; give both", u.Name())
	}
	load := func() (*tls.Certificate, error) {
		c, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%s: the options tls_cert and tls_key: %w", u.Name(), err)
		}
		return &c, nil
	}
	_, err := load()
	return load, err
}

func readCA(file string) (*x509.CertPool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", file)
	}
	return pool, nil
}

// isReason returns an error for values that give no reason, such as true.
func isReason(text string) error {
	word := strings.ToLower(strings.TrimSpace(text))
	if word == "" || slices.Contains([]string{"0", "1", "true", "false", "yes", "no", "on", "off"}, word) {
		return errors.New("must be the reason why the server's certificate is not checked, such as development; it is safer to give the certificate as tls_ca")
	}
	return nil
}
