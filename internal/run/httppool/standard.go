package httppool

import (
	"net/http"
	"reflect"
	"sync"
	"sync/atomic"
)

// Standard returns the *http.Transport that rt is, if that sends r by itself. It doesn't if
// RegisterProtocol has given the scheme of r to other code. A copy of the transport lacks that code.
func Standard(rt http.RoundTripper, r *http.Request) (*http.Transport, bool) {
	t, ok := rt.(*http.Transport)
	if !ok || r.URL == nil {
		return nil, false
	}

	other := registeredProtocols(t)[r.URL.Scheme]
	if other != nil && !isHTTP2(reflect.TypeOf(other)) {
		return nil, false
	}
	return t, true
}

// isHTTP2 reports whether a registered protocol is HTTP/2. That registers itself for https, both in
// net/http and in golang.org/x/net/http2.
func isHTTP2(protocol reflect.Type) bool {
	return protocol == bundledHTTP2() || protocol.Name() == "noDialH2RoundTripper"
}

// bundledHTTP2 returns the type that net/http registers. It asks a transport, because the name of
// the type changes between releases of Go.
var bundledHTTP2 = sync.OnceValue(func() reflect.Type {
	t := new(http.Transport)
	t.CloseIdleConnections() // a transport registers HTTP/2 at its first use
	return reflect.TypeOf(registeredProtocols(t)["https"])
})

// registeredProtocols returns the protocols of t by their schemes. net/http has no function for
// that, so this reads its field. The tests notice if a release of Go changes it.
func registeredProtocols(t *http.Transport) map[string]http.RoundTripper {
	field := reflect.ValueOf(t).Elem().FieldByName("altProto")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return nil
	}

	protocols, _ := (*atomic.Value)(field.Addr().UnsafePointer()).Load().(map[string]http.RoundTripper)
	return protocols
}
