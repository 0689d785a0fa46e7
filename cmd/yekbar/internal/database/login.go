package database

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// The URL of a server has three kinds of options. Yekbar reads those for credentials and TLS,
// as in the URL of a broker. The driver reads its own. It sends all others to the server as
// settings, on MySQL in the text of a SET statement.

var (
	credentialOptions = []string{"username", "password", "password_file", "password_env"}
	tlsOptions        = []string{"tls_ca", "tls_cert", "tls_key", "tls_server_name", "tls_insecure"}
)

// An option is a part of a URL's query.
type option struct{ name, text string }

func optionsOf(u *brokerurl.URL) (all []option) {
	for text := range strings.SplitSeq(u.Query(), "&") {
		if text != "" {
			name, _, _ := strings.Cut(text, "=")
			name, _ = url.QueryUnescape(name) // brokerurl.Parse has checked it
			all = append(all, option{name, text})
		}
	}
	return all
}

// queryWith returns the options of u whose names pass a test.
func queryWith(u *brokerurl.URL, keep func(name string) bool) string {
	var texts []string
	for _, o := range optionsOf(u) {
		if keep(o.name) {
			texts = append(texts, o.text)
		}
	}
	return strings.Join(texts, "&")
}

func isTLSOption(name string) bool { return slices.Contains(tlsOptions, name) }

func isOwnOption(name string) bool {
	return isTLSOption(name) || slices.Contains(credentialOptions, name)
}

// withTLS returns base with the URL's options for TLS. brokerurl reads these only after a
// scheme that turns TLS on. In the URL of a database, each of the options does that.
func withTLS(u *brokerurl.URL, base *tls.Config) (*tls.Config, error) {
	secure, err := brokerurl.Parse("tls:?" + queryWith(u, isTLSOption))
	if err != nil {
		return nil, err
	}
	c, err := secure.TLS(base)
	if err != nil {
		return nil, errors.New(strings.ReplaceAll(err.Error(), secure.Name()+": ", u.Name()+": "))
	}
	return c, nil
}

// wantsTLS reports whether the URL has one of Yekbar's options for TLS. With them, the driver's
// option mode must have one of the values, and the URL must not have the other options.
func wantsTLS(u *brokerurl.URL, mode string, values []string, others ...string) (bool, error) {
	if !slices.ContainsFunc(tlsOptions, u.Has) {
		return false, nil
	}
	for _, o := range optionsOf(u) {
		_, value, _ := strings.Cut(o.text, "=")
		if (o.name == mode && !slices.Contains(values, value)) || slices.Contains(others, o.name) {
			return false, fmt.Errorf("%s: the options tls_… turn on TLS and check the server's certificate; remove the option %s", u, o.name)
		}
	}
	return true, nil
}

// misplaced matches the names of secrets, users and options for TLS, also if they are misspelt.
var misplaced = regexp.MustCompile(`(?i)pa?s+.?w|sw[or]{1,2}d|^pas|^pw|(^|_)(secret|token)|^(tls|ssl|user)`)

// realSettings match misplaced, but are settings of a session.
var realSettings = []string{
	"password_encryption", "md5_password_warnings", "ssl_renegotiation_limit", // PostgreSQL
	"old_passwords", "generated_random_password_length", "version_tokens_session", // MariaDB and MySQL
}

// isMisplaced reports whether an option that the driver doesn't know must not go to the
// server. Names with a dot or an @ are variables of the user's own.
func isMisplaced(name string) bool {
	return misplaced.MatchString(name) && !slices.Contains(realSettings, strings.ToLower(name)) && !strings.ContainsAny(name, ".@")
}

// checkOptions returns an error for each option that refuse picks, and for Yekbar's options
// that are given twice. The error suggests Yekbar's options, and ofDriver.
func checkOptions(u *brokerurl.URL, refuse func(name string) bool, ofDriver ...string) error {
	picked, err := brokerurl.Parse("options:?" + queryWith(u, func(name string) bool { return isOwnOption(name) || refuse(name) }))
	if err != nil {
		return err
	}
	for _, name := range slices.Concat(credentialOptions, tlsOptions, ofDriver) {
		picked.String(name, "")
	}
	if wrong, ok := errors.AsType[*brokerurl.Error](picked.Done()); ok {
		wrong.Name = u.Name()
		return fmt.Errorf("%w. The driver's other options and the server's settings work too; write them before a password", wrong)
	}
	return nil
}

var secretOption = regexp.MustCompile(`(?i)([?&][a-z_]*(?:password|token|secret)=)[^&\s"']+`)

// Mask replaces the passwords of all URLs in a text, also those in options.
func Mask(text string) string {
	return secretOption.ReplaceAllString(brokerurl.Mask(text), "${1}xxxxx")
}
