package httpkey

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/hang"
)

// The limits of a request, in bytes. Config.MaxBody limits its body.
const (
	maxKey       = 255
	maxKeyHeader = 4 << 10 // with quotes, escapes and parameters
	maxCaller    = 128 << 10
	maxURL       = 128 << 10 // method, path and query
)

// callerHeader is the header of a request's message that has the caller. The topic must not
// have it, because topics become labels of metrics.
const callerHeader = "Caller"

// readRequest turns a request into a message, whose claim is the record of the key.
// If the request must be refused, it returns the answer instead. It checks the
// headers before it reads the body. So a client that expects 100 Continue doesn't
// send a body that would be refused.
func (h *Handler[Tx]) readRequest(w http.ResponseWriter, r *http.Request, from io.Reader) (*yekbar.Message, *problem) {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		w.Header().Set("Allow", "POST, PUT, PATCH, DELETE")
		return nil, safeMethod
	}

	caller := hang.Result(&h.hangs, hang.Call{Name: "httpkey.Config.Caller", Limit: h.config.Timeout, Log: h.config.Logger}, h.config.Caller, r)
	if err := checkCaller(caller, r); err != nil {
		h.config.Logger.ErrorContext(r.Context(), "a request was refused", "handler", h.consumer.Name(), "pattern", r.Pattern, "error", err)
		h.figures.countRefused()
		return nil, failed
	}

	uri := r.URL.RequestURI()
	switch {
	case caller == "":
		if w.Header().Get("WWW-Authenticate") == "" {
			w.Header().Set("WWW-Authenticate", h.config.Challenge)
		}
		return nil, noCaller
	case len(caller) > maxCaller:
		return nil, longCaller
	case len(r.Method)+len(uri) > maxURL:
		return nil, longURL
	}
	key, ok := keyOf(r.Header.Values("Idempotency-Key"))
	switch {
	case !ok:
		return nil, badKey
	case key == "" && !h.config.Optional:
		return nil, noKey
	case key == "":
		key = rand.Text() // no other request has it
	}
	body, refused := h.readBody(r, from)
	if refused != nil {
		return nil, refused
	}
	return &yekbar.Message{ // as dead letters show it, see Handler.replay
		ID: key, Source: sourceOfRoute(r.Method, r.Pattern), Topic: cmp.Or(r.Pattern, h.consumer.Name()),
		Subject: uri, Header: yekbar.Header{{Name: callerHeader, Value: []byte(escape(caller))}}, Payload: body,
	}, nil
}

// The grammar of structured fields: RFC 8941, and the dates and display strings of RFC 9651.
const (
	sfContent   = `(?:[ !#-\[\]-~]|\\["\\])*` // of a string
	sfToken     = `[A-Za-z*][\w!#$%&'*+.^|~:/\x60-]*`
	sfValue     = `"` + sfContent + `"|` + sfToken + `|@?-?\d{1,15}|-?\d{1,12}\.\d{1,3}|:[A-Za-z\d+/=]*:|\?[01]|%"[ !#-~]*"`
	sfParameter = `; *[a-z*][a-z\d_.*-]*(?:=(?:` + sfValue + `))?`
)

var (
	quotedKey = regexp.MustCompile(`^"(` + sfContent + `)"(?:` + sfParameter + `)*$`)
	unescape  = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)

// keyOf returns the key in the values of the header, or "" if there are none. The
// standard's draft wants a string in quotes, whose parameters mean nothing yet. Most
// clients send the key without quotes. Both mean the same key.
func keyOf(values []string) (key string, ok bool) {
	if len(values) == 0 {
		return "", true
	}
	key = strings.Trim(values[0], " \t")
	switch {
	case len(values) > 1, len(key) > maxKeyHeader:
		return "", false
	case strings.HasPrefix(key, `"`):
		match := quotedKey.FindStringSubmatch(key)
		if match == nil {
			return "", false
		}
		key = unescape.Replace(match[1])
	case strings.ContainsFunc(key, func(c rune) bool { return c <= ' ' || c > '~' }):
		return "", false
	}
	return key, len(key) <= maxKey && strings.Trim(key, " ") != ""
}

// sourceOfRoute returns the Source of a request's message, which ties its key to a route.
func sourceOfRoute(method, pattern string) string { return escape(method + ":" + routeOf(pattern)) }

var wildcardName = regexp.MustCompile(`\{[^{}.$]+`)

// routeOf returns the route of an http.ServeMux pattern: without the method, which
// is kept anyway, and without the names of wildcards. So the keys stay known after a
// wildcard was renamed.
func routeOf(pattern string) string {
	if i := strings.IndexAny(pattern, " \t"); i >= 0 {
		pattern = strings.TrimLeft(pattern[i:], " \t")
	}
	return wildcardName.ReplaceAllString(pattern, "{")
}

// escape writes the characters that an identity can't have as %XX.
func escape(s string) string {
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c > '~' || c == '%' || c == '|' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// callerOf is the consumer's Config.Scope: it makes the caller a part of the claim.
func callerOf(m *yekbar.Message) string { return m.Header.Get(callerHeader) }

// fingerprint is the consumer's Config.Fingerprint. Requests are the same if their
// path, their query and their body are.
func fingerprint(m *yekbar.Message) []byte {
	hash := sha256.New()
	hash.Write([]byte(m.Subject + "\n"))
	hash.Write(m.Payload)
	return append([]byte{0x80}, hash.Sum(nil)[:16]...)
}
