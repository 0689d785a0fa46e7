package effect

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
)

// HTTPClient returns a copy of c that sends each request at most once. A nil c is
// http.DefaultClient.
//
// The client of net/http repeats a POST by itself if the request has an
// Idempotency-Key header and the connection breaks, or if an HTTP/2 server resets its
// stream. It also sends the body again when the server answers with a redirect. The
// copy does none of this: it returns an error, or the answer 307. Requests with GET,
// HEAD, OPTIONS and TRACE, which change nothing, may still be repeated. If c has a
// Transport of your own, that must not repeat requests either.
//
// If no connection was made, so that the server got nothing, the error is one of
// [NotDone]. If all your calls go to one server, pass it on as [Unreachable]:
//
//	response, err := client.Do(request)
//	if effect.IsNotDone(err) {
//		return nil, effect.Unreachable(err)
//	}
//
// A request that net/http refuses to send, such as one with a line feed in a header, has
// a permanent error. Unreachable leaves that one as it is.
func HTTPClient(c *http.Client) *http.Client {
	if c == nil {
		c = http.DefaultClient //nolint:forbidigo // Config.Timeout limits each call
	}
	once := *c
	once.Transport = onceTransport{c.Transport}
	once.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &once
}

type onceTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t onceTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	next := t.next
	if next == nil {
		next = http.DefaultTransport
	}
	_, standard := next.(*http.Transport)
	ctx, cancel := context.WithCancelCause(r.Context())
	w := &requestWatch{standard: standard, cancel: cancel}
	r = r.Clone(httptrace.WithClientTrace(ctx, w.trace()))
	// net/http looks for these names as they are written here, and then repeats the
	// request. Servers ignore upper and lower case.
	for name, written := range map[string]string{"Idempotency-Key": "idempotency-key", "X-Idempotency-Key": "x-idempotency-key"} {
		if values, ok := r.Header[name]; ok {
			delete(r.Header, name)
			r.Header[written] = values
		}
	}
	response, err := next.RoundTrip(r)
	if err == nil {
		if response.Body == nil { // http.Client allows that of other transports
			response.Body = http.NoBody
		}
		response.Body = cancelingBody{response.Body, cancel}
		return response, nil
	}
	defer cancel(nil)
	switch {
	case errors.Is(context.Cause(ctx), errStreamEnded):
		return nil, errStreamEnded
	case w.nothingSent() && !w.asked.Load() && ctx.Err() == nil:
		return nil, yekbar.Permanent(&unsendableError{err})
	case w.nothingSent():
		return nil, NotDone(err)
	}
	return nil, err
}

// CloseIdleConnections implements the optional method that http.Client looks for.
func (t onceTransport) CloseIdleConnections() {
	if c, ok := t.next.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

var errStreamEnded = errors.New("yekbar/effect: the HTTP/2 server ended the request without an answer; it is not sent again, because it may have taken effect")

// A requestWatch follows one request through a transport.
//
// Over HTTP/1, the transport of net/http asks for a connection again only if it wrote
// nothing to the first one. Over HTTP/2 it also does so after a reset, which can come
// after the server has done the work. Another transport may ask again to repeat the
// request, or may not report its connections at all.
type requestWatch struct {
	standard bool // the transport is that of net/http
	cancel   context.CancelCauseFunc

	asked, connected, sentHTTP2 atomic.Bool
}

func (w *requestWatch) trace() *httptrace.ClientTrace {
	return &httptrace.ClientTrace{
		GetConn: func(string) {
			w.refuseRepeat()
			w.asked.Store(true)
			if w.standard {
				w.connected.Store(false)
			}
		},
		GotConn: func(httptrace.GotConnInfo) {
			w.refuseRepeat()
			w.connected.Store(true)
		},
		WroteHeaderField: func(name string, _ []string) {
			if name == ":method" { // only HTTP/2 has this field
				w.sentHTTP2.Store(true)
			}
		},
	}
}

// refuseRepeat ends a request that was sent over HTTP/2 already. net/http has no switch
// for its repeats, but it checks the context before it writes a request.
func (w *requestWatch) refuseRepeat() {
	if w.sentHTTP2.Load() {
		w.cancel(errStreamEnded)
	}
}

// nothingSent reports whether the server has certainly got nothing.
func (w *requestWatch) nothingSent() bool {
	return (w.standard || w.asked.Load()) && !w.connected.Load() && !w.sentHTTP2.Load()
}

// A cancelingBody releases the request's context when it is closed.
type cancelingBody struct {
	io.ReadCloser
	cancel context.CancelCauseFunc
}

func (b cancelingBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
