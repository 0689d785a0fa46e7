package brokerurl

import (
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// This file is for URLs and connection strings that another library parses. If a password has an
// unescaped @ or /, that library may take a part of it for the host, the port or the database, and
// quote it in an error. Nobody can tell which part that will be, so such an error is not shown.

// escapeAdvice repairs a URL whose password is unclear.
const escapeAdvice = "write special characters in the password, and an @ after the host, as %XX: %40 for @, %2F for / and %25 for %"

// Conceal returns an error whose text has no part of the password in raw. err is the error of a
// library that has parsed raw, or has connected to it. If [UnclearPassword] is true, the text has
// only the kind of the error, and says how to write the password. errors.Is and errors.As still
// find err.
func Conceal(raw string, err error) error {
	if err == nil {
		return nil
	}

	if UnclearPassword(raw) {
		advice := "try it with a password of only letters"
		if urlStart.MatchString(raw) {
			advice = escapeAdvice
		}
		return plain.Reworded(kindOf(err)+" (the details could quote the password; to see them, "+advice+")", err)
	}

	// A library can quote a clear password only together with its surroundings.
	text := err.Error()
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		text = strings.ReplaceAll(text, strconv.Quote(withURL.URL), "the URL")
	}
	login, _ := splitLogin(raw)
	if _, password, ok := strings.Cut(login, ":"); ok {
		text = strings.ReplaceAll(text, ":"+password+"@", ":"+hiddenText+"@")
	}

	if text == err.Error() {
		return err
	}
	return plain.Reworded(text, err)
}

// HostOf returns the host of u for an error's text. u was parsed from raw. If that host may be a part
// of the password, HostOf returns a placeholder.
func HostOf(raw string, u *url.URL) string {
	if UnclearPassword(raw) {
		return hiddenText
	}
	return u.Host
}

// kindOf describes an error without a name or an address.
func kindOf(err error) string {
	var lookup *net.DNSError
	var system syscall.Errno
	var server interface{ SQLState() string }
	var network net.Error
	switch {
	case errors.As(err, &lookup):
		return "the host's name can't be resolved"
	case errors.As(err, &system):
		return system.Error()
	case errors.As(err, &server):
		return "the server refuses with SQLSTATE " + server.SQLState()
	case errors.As(err, &network) && network.Timeout():
		return "no answer in time"
	}
	return "the URL or connection string is not valid, or the connection has failed"
}

var (
	urlStart     = regexp.MustCompile(`^\s*[a-zA-Z][a-zA-Z0-9+.-]*://`)
	nextURL      = regexp.MustCompile(`,\s*(nats|tls|wss?)://`)
	keywordStart = regexp.MustCompile(`^\s*\w+\s*=`)

	// clearLogin matches a USER:PASSWORD that all libraries read in the same way.
	clearLogin = regexp.MustCompile(`^([\w.~!$&'()*+;=:-]|%[0-9a-fA-F]{2})*$`)
	// wordAsPort matches the start of a URL whose @ and host are missing.
	wordAsPort = regexp.MustCompile(`^[^/?:\[(]*:\d*[^\d/?,]`)

	passwordOption = regexp.MustCompile(`(?i)password\s*=\s*`)
	// clearValue matches the value of that option, up to the end or to the next option.
	clearValue = regexp.MustCompile(`^('[^'\\]*'|([\w.~!$()*+;:@/,-]|%[0-9a-fA-F]{2})*)(\s*$|[\s&]+\w+\s*=)`)

	// optionWithAt matches an option whose @ doesn't end a password: its name is a known one, or what
	// follows the @ is no HOST:PORT or HOST/PATH.
	optionWithAt = regexp.MustCompile(`[?&](user|host|dbname|options|application_name|(ssl|pass|service)[a-z]*)=[^&]*|[?&][\w.]+=[^&@]*@[^&/:]*(&|$)`)
)

// UnclearPassword reports whether a library might mistake a part of the password in raw for something
// else. raw is a URL, a list of NATS's URLs, or the connection string of a database.
func UnclearPassword(raw string) bool {
	for _, name := range passwordOption.FindAllStringIndex(raw, -1) {
		if !clearValue.MatchString(raw[name[1]:]) {
			return true
		}
	}
	if keywordStart.MatchString(raw) {
		return false
	}

	return slices.ContainsFunc(nextURL.Split(raw, -1), func(one string) bool {
		login, rest := splitLogin(one)
		if login == "" {
			return wordAsPort.MatchString(rest)
		}
		return !clearLogin.MatchString(login) || strings.Count(login, ":") > 1
	})
}

// CheckPassword refuses a URL whose password seems to go on behind the first @ or /. PostgreSQL's
// clients would take the rest for the host and the database, and quote it in every error.
func CheckPassword(raw string) error {
	login, _ := splitLogin(raw)
	if urlStart.MatchString(raw) && strings.Contains(login, ":") && strings.ContainsAny(login, "@/") {
		return errors.New("it is unclear where the URL's password ends: " + escapeAdvice)
	}
	return nil
}

// splitLogin returns all of a URL that may be its user and password, and the rest. It leaves out the
// scheme.
func splitLogin(raw string) (login, rest string) {
	scheme := urlStart.FindString(raw)
	rest = optionWithAt.ReplaceAllString(raw[len(scheme):], "&")

	at := strings.LastIndexByte(rest, '@')
	if at < 0 || strings.HasPrefix(rest, "/") {
		return "", raw[len(scheme):]
	}

	// Without a colon there is no password. But a broker may take a token in the user's place.
	login = rest[:at]
	if strings.HasPrefix(scheme, "http") && !strings.Contains(login, ":") {
		return "", raw[len(scheme):]
	}
	return login, rest[at+1:]
}
