package httppool

import (
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
)

// Standard returns the *http.Transport that rt is, if that sends r by itself. It doesn't if
// RegisterProtocol has given the scheme of r to other code. A copy of the transport lacks that code.
func Standard(rt http.RoundTripper, r *http.Request) (*http.Transport, bool) {
	t, ok := rt.(*http.Transport)
	if !ok || r.URL == nil {
		return nil, false
	}

	// HTTP/2 registers itself for https, both in net/http and in golang.org/x/net/http2.
	other := registeredProtocols(t)[r.URL.Scheme]
	if other != nil && !strings.HasSuffix(reflect.TypeOf(other).Name(), "noDialH2RoundTripper") {
		return nil, false
	}
	return t, true
}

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
