package effect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/internal/text/retryafter"
)

// HTTP is a destination that takes the planned payload as the body of a request, with the
// idempotency key in a header. Its method Do is a DoFunc. Only URL is required.
type HTTP struct {
	// URL is an http or https URL. Errors name only its host.
	URL string
	// Method is POST, PUT, PATCH or DELETE. Default: POST.
	Method string
	// Header is sent with each request, for example with Authorization. The default
	// Content-Type is that of the planned message, or else application/json. The message's
	// other headers are not sent.
	Header http.Header
	// KeyHeader is the header for the idempotency key. Default: Idempotency-Key.
	KeyHeader string
	// Statuses has the statuses that mean something else at this destination than
	// [HTTP.Do] assumes. For a provider that declines a card with 402, use
	// Statuses{402: AsAnswer}. The ThenFunc must then tell a refusal by the body.
	Statuses Statuses
	// RetryAfterPerCall says that 429 and Retry-After concern only the call that got it.
	// Set it if the destination has a limit for each customer or card. Default: see [HTTP.Do].
	RetryAfterPerCall bool
	// Prepare may change each request before it is sent, for example to put an ID into
	// the path, or to sign it. If it fails, the call is not done. If it gives each call
	// its own credentials, also set Statuses{401: AsNotDone}. Default: none.
	Prepare func(r *http.Request, c *Call) error
	// MaxAnswer is the size in bytes of the largest answer. After a larger one the call
	// is unclear. Default: 1 MiB.
	MaxAnswer int64
	// Client sends the requests, through [HTTPClient]. Default: http.DefaultClient.
	Client *http.Client
}

// Statuses gives HTTP statuses their meanings.
type Statuses map[int]Meaning

// A Meaning is what an HTTP status says about a call.
type Meaning uint8

const (
	AsUnclear     Meaning = iota // the call may have taken effect
	AsAnswer                     // the ThenFunc gets the body
	AsNotDone                    // see NotDone
	AsUnreachable                // see Unreachable
	AsPermanent                  // the call did nothing, and a repeat doesn't help
)

// refusals are the statuses that servers send before they do anything.
var refusals = Statuses{
	401: AsUnreachable, 407: AsUnreachable,
	// These may concern one call, which must not hold up the others. They may also concern all
	// calls, as during a deploy, so they must not be permanent.
	403: AsNotDone, 404: AsNotDone, 405: AsNotDone, 421: AsNotDone, 425: AsNotDone, 429: AsNotDone,
	400: AsPermanent, 402: AsPermanent, 411: AsPermanent, 413: AsPermanent, 414: AsPermanent, 415: AsPermanent, 431: AsPermanent,
}

// Do sends one request, and returns the body of the answer. Unless Statuses says otherwise:
//
//	2xx                                an answer
//	no connection, 401, 407            Unreachable
//	403, 404, 405, 421, 425, 429       NotDone
//	400, 402, 411, 413, 414, 415, 431  permanent
//	everything else                    the call may have taken effect
//
// A proxy can send 408, 502, 503 and 504 while the server does the work. A redirect can come
// after the work. 409 and 422 can mean that an earlier request had the same key.
//
// The header Retry-After sets the pause before the next call. It must have whole seconds or an
// HTTP date; any other value is ignored. With 429, 503 or a status that is Unreachable, the
// pause concerns all calls ([RetryAllAfter]), unless Prepare has changed the host.
// With Config.Rate, a 429 without it pauses all calls too: for 1 s at first, and up to 30 s.
// A Retry-After of more than 24 hours counts as 24 hours.
//
// While Validate fails, the destination is Unreachable, so the effects wait for the repair.
func (h HTTP) Do(ctx context.Context, c *Call) ([]byte, error) {
	r, err := h.newRequest(ctx, c)
	if err != nil {
		return nil, Unreachable(err)
	}
	unreachable := Unreachable
	if host := r.URL.Host; h.Prepare != nil {
		if err := h.Prepare(r, c); err != nil {
			return nil, NotDone(fmt.Errorf("yekbar/effect: HTTP.Prepare: %w", err))
		}
		if r.URL.Host != host { // the other calls may go to other servers
			unreachable = NotDone
			h.RetryAfterPerCall = true
		}
	}
	answer, err := h.send(r, unreachable)
	if err != nil {
		return nil, fmt.Errorf("%s to %s: %w", r.Method, brokerurl.HostOf(h.URL, r.URL), err)
	}
	return answer, nil
}

var headerName = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+$")

// Validate reports all problems of the fields at once. It connects to nothing.
func (h HTTP) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/effect: HTTP."+format, args...))
	}
	if u, err := url.Parse(h.URL); err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		bad("URL is missing or not valid: use https://HOST/PATH")
	}
	switch h.Method {
	case "", http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete:
	default: // net/http repeats a GET by itself
		bad("Method is %q: use POST, PUT, PATCH or DELETE", h.Method)
	}
	if h.KeyHeader != "" && !headerName.MatchString(h.KeyHeader) {
		bad("KeyHeader is %q, which is not the name of a header", h.KeyHeader)
	}
	for name, values := range h.Header {
		if !headerName.MatchString(name) {
			bad("Header has a name that is not valid: remove colons and spaces")
		} else if strings.ContainsFunc(strings.Join(values, ""), unicode.IsControl) {
			bad("Header has a control character in %s: remove the line feed after a secret from a file", name)
		}
	}
	for status, meaning := range h.Statuses {
		if status < 200 || status > 599 || meaning > AsPermanent {
			bad("Statuses has %d: %d: use a status from 200 to 599, and a constant such as AsAnswer", status, meaning)
		}
	}
	if h.MaxAnswer < 0 {
		bad("MaxAnswer is %d: use a positive number of bytes, or 0 for 1 MiB", h.MaxAnswer)
	}
	return errors.Join(errs...)
}

func (h HTTP) newRequest(ctx context.Context, c *Call) (*http.Request, error) {
	if err := h.Validate(); err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, cmp.Or(h.Method, http.MethodPost), h.URL, bytes.NewReader(c.Payload))
	if err != nil {
		return nil, err
	}
	r.Host = "" // follows the URL, which Prepare may change
	for name, values := range h.Header.Clone() {
		r.Header[http.CanonicalHeaderKey(name)] = values
	}
	r.Header.Set("Content-Type", cmp.Or(r.Header.Get("Content-Type"), c.Header.Get("content-type"), c.Header.Get("Content-Type"), "application/json"))
	r.Header.Set(cmp.Or(h.KeyHeader, keyHeader), c.Key)
	return r, nil
}

// send returns errors without the URL and the body, which may have secrets.
func (h HTTP) send(r *http.Request, unreachable func(error) error) ([]byte, error) {
	response, err := HTTPClient(h.Client).Do(r)
	if withURL := (*url.Error)(nil); errors.As(err, &withURL) {
		err = brokerurl.Conceal(h.URL, withURL.Err)
	}
	if IsNotDone(err) {
		return nil, unreachable(err)
	} else if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	status := response.StatusCode
	_, chosen := h.Statuses[status]
	err = &statusError{status, chosen}
	switch h.meaning(status) {
	case AsAnswer:
		limit := cmp.Or(h.MaxAnswer, 1<<20)
		answer, readErr := io.ReadAll(http.MaxBytesReader(nil, response.Body, limit))
		if errors.As(readErr, new(*http.MaxBytesError)) {
			return nil, fmt.Errorf("%w with more than %d bytes: raise HTTP.MaxAnswer", err, limit)
		} else if readErr != nil {
			return nil, fmt.Errorf("%w, but the body is incomplete: %w", err, readErr)
		}
		return answer, nil
	case AsPermanent:
		return nil, yekbar.Permanent(err)
	case AsNotDone:
		err = NotDone(err)
	case AsUnreachable:
		err = unreachable(err)
	}
	if pause := retryafter.Parse(response.Header.Get("Retry-After"), time.Now()); pause > 0 {
		all := status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable || h.meaning(status) == AsUnreachable
		if all && !h.RetryAfterPerCall {
			return nil, RetryAllAfter(err, pause)
		}
		err = yekbar.RetryAfter(err, pause)
	} else if status == http.StatusTooManyRequests && !h.RetryAfterPerCall {
		err = &retryAllError{error: err, untimed: true}
	}
	return nil, err
}

func (h HTTP) meaning(status int) Meaning {
	if m, ok := h.Statuses[status]; ok {
		return m
	}
	if status/100 == 2 {
		return AsAnswer
	}
	return refusals[status]
}
