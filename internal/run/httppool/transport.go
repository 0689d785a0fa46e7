package httppool

import (
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
)

// A Transport sends requests through Base, or through a copy of Base. All Transports with the same
// Base share their connections.
type Transport struct {
	// Base is used as it is unless it is [Standard]. Nil is http.DefaultTransport, as it is at the
	// time of each request.
	Base http.RoundTripper
}

func (t Transport) base() http.RoundTripper {
	if t.Base == nil {
		return http.DefaultTransport
	}
	return t.Base
}

// RoundTrip implements http.RoundTripper. It passes each request on exactly once.
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	base, isStandard := Standard(t.base(), r)
	if !isStandard {
		return t.base().RoundTrip(r)
	}

	// Without keep-alives every connection is new. And a copy would exceed a limit of connections.
	if base.DisableKeepAlives || base.MaxConnsPerHost > 0 {
		return base.RoundTrip(r)
	}

	request := pools.begin(route{base, r.URL.Scheme, r.URL.Host})
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { request.connected() }}
	response, err := request.pool.transport.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	request.stopWaiting(err == nil)
	if err != nil || response.Body == nil {
		request.end()
		return response, err
	}

	response.Body = body{response.Body, sync.OnceFunc(request.end)}
	return response, nil
}

// CloseIdleConnections closes the idle connections of Base and of its copies. If Base is nil, it
// leaves those of http.DefaultTransport open, because other code uses them too.
func (t Transport) CloseIdleConnections() {
	if base, ok := t.Base.(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
	if base, ok := t.base().(*http.Transport); ok {
		for _, transport := range pools.copiesOf(base) {
			transport.CloseIdleConnections()
		}
	}
}

// Clone is t.Clone, except that the copy speaks HTTP/2 if t does, over connections of its own. The
// plain copy of a zero Transport offers HTTP/2 to the server, and then speaks HTTP/1.
func Clone(t *http.Transport) *http.Transport {
	clone := t.Clone()
	if config := clone.TLSClientConfig; config != nil {
		config.NextProtos = slices.Clone(config.NextProtos) // net/http edits this list in place
		if slices.Contains(config.NextProtos, "h2") {
			clone.ForceAttemptHTTP2 = true
		}
	}

	// After http2.ConfigureTransport of golang.org/x/net, this function leads to the connections of
	// t. Without it, net/http installs its own HTTP/2.
	if clone.TLSNextProto["h2"] != nil {
		delete(clone.TLSNextProto, "h2")
		if clone.Protocols == nil {
			clone.Protocols = new(http.Protocols)
			clone.Protocols.SetHTTP1(true)
			clone.Protocols.SetHTTP2(true)
		}
	}
	return clone
}

// A body ends its request when it is closed.
type body struct {
	io.ReadCloser
	end func()
}

func (b body) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}
