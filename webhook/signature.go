package webhook

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// The headers with signatures, and those that belong to them.
const (
	headerID        = "Webhook-Id"
	headerTimestamp = "Webhook-Timestamp"
	headerSignature = "Webhook-Signature"
	headerGitHub    = "X-Hub-Signature-256"
	headerDelivery  = "X-Github-Delivery"
	headerStripe    = "Stripe-Signature"
	headerShopify   = "X-Shopify-Hmac-Sha256"
)

// maxSignatures is how many signatures of one header are checked.
const maxSignatures = 20

// signatures is what the headers of a request say about its signatures.
type signatures struct {
	prefix   string    // signed together with the body, in front of it
	hmacs    [][]byte  // HMAC-SHA256
	ed25519s [][]byte  // Ed25519
	signedAt time.Time // zero if the scheme signs no time
}

// readSignatures parses the headers of a scheme. It doesn't check whether a
// signature is valid.
func (s Scheme) readSignatures(h http.Header) (*signatures, error) {
	switch s {
	case SchemeGitHub:
		return readGitHubSignatures(h)
	case SchemeStripe:
		return readStripeSignatures(h)
	case SchemeShopify:
		return readShopifySignatures(h)
	default:
		return readStandardSignatures(h)
	}
}

// checkTime returns an error if the time of the signature is too far from now.
func (s *signatures) checkTime(now time.Time, tolerance time.Duration) error {
	if s.signedAt.IsZero() {
		return nil
	}
	if off := now.Sub(s.signedAt); off > tolerance || off < -tolerance {
		return fmt.Errorf("the request was signed %v ago, and the limit is %v in either direction: it is a copy of an old request, or one of the clocks is wrong", off.Round(time.Second), tolerance)
	}
	return nil
}

// verify reports whether one of the keys made one of the signatures.
func (s *signatures) verify(keys []key, body []byte) bool {
	found := false
	for _, k := range keys {
		switch {
		case k.public != nil:
			message := append([]byte(s.prefix), body...)
			for _, sig := range s.ed25519s {
				found = ed25519.Verify(k.public, message, sig) || found
			}
		default:
			want := k.mac(s.prefix, body)
			for _, sig := range s.hmacs {
				found = hmac.Equal(want, sig) || found
			}
		}
	}
	return found
}

// requiredHeader returns a header that must occur exactly once.
func requiredHeader(h http.Header, name string) (string, error) {
	switch vs := h.Values(name); {
	case len(vs) == 0 || (len(vs) == 1 && vs[0] == ""):
		return "", fmt.Errorf("the header %s is missing", name)
	case len(vs) > 1:
		return "", fmt.Errorf("the header %s is repeated %d times: it may occur once", name, len(vs))
	default:
		return vs[0], nil
	}
}

// standardNames are the names of the headers of SchemeStandard.
type standardNames struct{ id, timestamp, signature string }

// standardNamesOf returns the standard's names or those of Svix. It never mixes them, so a
// message's ID is always the signed one.
func standardNamesOf(h http.Header) standardNames {
	if h.Values(headerID) == nil && h.Values("Svix-Id") != nil {
		return standardNames{"Svix-Id", "Svix-Timestamp", "Svix-Signature"}
	}
	return standardNames{headerID, headerTimestamp, headerSignature}
}

func readStandardSignatures(h http.Header) (*signatures, error) {
	names := standardNamesOf(h)
	id, err := requiredHeader(h, names.id)
	if err != nil {
		return nil, err
	}
	if hasTimestampPart(id) {
		return nil, fmt.Errorf("the header %s has a part that looks like a timestamp, so its signature could belong to another message", names.id)
	}
	stamp, err := requiredHeader(h, names.timestamp)
	if err != nil {
		return nil, err
	}
	at, err := parseTimestamp(stamp)
	if err != nil {
		return nil, fmt.Errorf("the header %s: %w", names.timestamp, err)
	}
	list, err := requiredHeader(h, names.signature)
	if err != nil {
		return nil, err
	}
	s := &signatures{prefix: id + "." + stamp + ".", signedAt: at}
	for i, entry := range strings.SplitN(list, " ", maxSignatures+1) {
		version, text, _ := strings.Cut(entry, ",")
		sig, err := base64.StdEncoding.DecodeString(text)
		switch {
		case i == maxSignatures, err != nil: // ignore this entry; another one may be valid
		case version == "v1" && len(sig) == sha256.Size:
			s.hmacs = append(s.hmacs, sig)
		case version == "v1a" && len(sig) == ed25519.SignatureSize:
			s.ed25519s = append(s.ed25519s, sig)
		}
	}
	return s.checkFound(names.signature)
}

// hasTimestampPart reports whether an ID has, after a full stop, a part that could
// be a timestamp. The standard signs ID, timestamp and body joined by full stops.
// So an attacker could make such an ID from a recorded request whose body begins
// with a number and a full stop.
func hasTimestampPart(id string) bool {
	_, rest, found := strings.Cut(id, ".")
	for found {
		var part string
		part, rest, found = strings.Cut(rest, ".")
		if len(part) >= 10 && strings.Trim(part, "0123456789") == "" {
			return true
		}
	}
	return false
}

func readGitHubSignatures(h http.Header) (*signatures, error) {
	v, err := requiredHeader(h, headerGitHub)
	if err != nil {
		return nil, err
	}
	s := &signatures{}
	if text, ok := strings.CutPrefix(v, "sha256="); ok {
		s.addHMAC(text)
	}
	return s.checkFound(headerGitHub)
}

func readShopifySignatures(h http.Header) (*signatures, error) {
	v, err := requiredHeader(h, headerShopify)
	if err != nil {
		return nil, err
	}
	s := &signatures{}
	if sig, err := base64.StdEncoding.DecodeString(v); err == nil && len(sig) == sha256.Size {
		s.hmacs = append(s.hmacs, sig)
	}
	return s.checkFound(headerShopify)
}

func readStripeSignatures(h http.Header) (*signatures, error) {
	v, err := requiredHeader(h, headerStripe)
	if err != nil {
		return nil, err
	}
	s := &signatures{}
	stamp := ""
	for i, entry := range strings.SplitN(v, ",", maxSignatures+1) {
		name, text, _ := strings.Cut(strings.TrimSpace(entry), "=")
		switch {
		case i == maxSignatures:
		case name == "t" && stamp != "":
			return nil, fmt.Errorf("the header %s has two timestamps", headerStripe)
		case name == "t":
			stamp = text
		case name == "v1":
			s.addHMAC(text)
		}
	}
	if s.signedAt, err = parseTimestamp(stamp); err != nil {
		return nil, fmt.Errorf("the header %s: %w", headerStripe, err)
	}
	s.prefix = stamp + "."
	return s.checkFound(headerStripe)
}

func (s *signatures) addHMAC(text string) {
	if sig, err := hex.DecodeString(text); err == nil && len(sig) == sha256.Size {
		s.hmacs = append(s.hmacs, sig)
	}
}

// checkFound returns the signatures, or an error if there are none.
func (s *signatures) checkFound(header string) (*signatures, error) {
	if len(s.hmacs)+len(s.ed25519s) == 0 {
		return nil, fmt.Errorf("the header %s has no signature of a supported kind", header)
	}
	return s, nil
}

var errTimestamp = errors.New("the timestamp is not a number of seconds since 1970")

// parseTimestamp accepts only digits. The text of the timestamp is signed, not its
// value, so each value must have one text.
func parseTimestamp(s string) (time.Time, error) {
	if s == "" || len(s) > 11 || strings.Trim(s, "0123456789") != "" {
		return time.Time{}, errTimestamp
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n == 0 {
		return time.Time{}, errTimestamp
	}
	return time.Unix(n, 0), nil
}
