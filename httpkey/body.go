package httpkey

import (
	"errors"
	"io"
	"net"
	"net/http"
	"reflect"
	"slices"

	"github.com/yekbar-go/yekbar/internal/run/bodylimit"
)

// bodyOf returns r.Body, which can be nil in a test.
func bodyOf(r *http.Request) io.ReadCloser {
	if r.Body == nil {
		return http.NoBody
	}
	return r.Body
}

// readBody returns the request's whole body, or the answer that refuses the request. from is
// r.Body behind the limits for its size.
//
// Middleware may have read the body, or its start, and may pass on what it found in the
// context. Requests that differ only there would look the same, and get each other's
// answer. So such a request is refused.
func (h *Handler[Tx]) readBody(r *http.Request, from io.Reader) ([]byte, *problem) {
	if r.ContentLength > h.config.MaxBody {
		return nil, bodyTooLarge.withLimit(h.config.MaxBody)
	}
	reader := bodyOf(r)
	begun, _ := hasBegun(sourceOf(reader, false))
	body, err := io.ReadAll(from)
	var large *http.MaxBytesError
	var network net.Error
	switch {
	case errors.As(err, &large): // middleware may have a lower limit
		return nil, bodyTooLarge.withLimit(large.Limit)
	case errors.Is(err, bodylimit.ErrFull):
		h.overload.refused(r.Context(), h.config.Logger.With("handler", h.consumer.Name()), err)
		h.figures.countRefused()
		return nil, unavailable
	case errors.As(err, &network) && network.Timeout():
		return nil, slowBody
	case errors.Is(err, http.ErrBodyReadAfterClose), err == nil && lacksBytes(r, reader, int64(len(body)), begun):
		h.config.Logger.ErrorContext(r.Context(), "a request was refused, because its body was read before it reached httpkey: move the middleware that reads it, such as one that parses forms, into the function; or let it put the whole body back and set ContentLength",
			"handler", h.consumer.Name(), "pattern", r.Pattern)
		return nil, bodyReadBefore
	case err != nil:
		return nil, badBody
	}
	return body, nil
}

// lacksBytes reports whether the body had more than the n bytes that reader has just
// returned. begun says that somebody had begun to read it before.
//
// A length alone doesn't tell. Middleware that decompresses seldom corrects it, and a body
// without one may be empty for good reasons.
//
// net/http has no public way to tell either. Without a length, a drained body looks like an
// empty one, and the rest of a body looks like a short one: its readers export only Read and
// Close, and a server sets no GetBody. A wrapper that counts would have to run before all
// middleware. So this looks at private fields of the readers. If a release of Go renames them,
// the tests of this package fail, and the last line decides.
func lacksBytes(r *http.Request, reader io.Reader, n int64, begun bool) bool {
	switch {
	case n == 0 && (r.ContentLength > 0 || len(r.PostForm) > 0 || r.MultipartForm != nil):
		return true
	case n == r.ContentLength:
		return false
	case begun, reader == http.NoBody:
		return true
	}
	// An unknown wrapper may decode the bytes, or give back those that it has looked at.
	// So its source tells something only if no bytes are left.
	source := sourceOf(reader, n == 0)
	if received := field(source, "stream", "bodyBytes"); received.CanInt() { // HTTP/2
		return received.Int() > n
	}
	if typeName(source) == "http.body" { // HTTP/1 with a Content-Length above 0
		return n == 0 || n < r.ContentLength
	}
	if hadBytes, known := hasBegun(source); known {
		return n == 0 && hadBytes
	}
	return n == 0 && r.Header.Get("Content-Type") != ""
}

// hasBegun reports whether bytes were read from a chunked body, or from one in memory.
func hasBegun(source reflect.Value) (begun, known bool) {
	var progress []string // the fields that are zero until then
	switch typeName(source) {
	case "internal.chunkedReader":
		progress = []string{"n", "checkEnd", "buf"}
	case "bytes.Reader", "strings.Reader":
		progress = []string{"i"}
	case "bytes.Buffer": // it forgets its position at the end
		off := field(source, "off")
		return off.CanInt() && off.Int() > 0, false
	}
	for _, name := range progress {
		f := field(source, name)
		if !f.IsValid() {
			return false, false
		}
		begun = begun || !f.IsZero()
	}
	return begun, progress != nil
}

// plainWrappers pass on the bytes of another reader as they are. The last is otelhttp's.
var plainWrappers = []string{"http.expectContinueReader", "http.maxBytesReader", "io.nopCloser", "io.nopCloserWriterTo", "request.BodyWrapper"}

// sourceOf returns the reader inside plainWrappers, or inside wrappers of any type.
func sourceOf(reader io.Reader, anyWrapper bool) reflect.Value {
	v := field(reflect.ValueOf(reader))
	for range 32 { // readers can refer to each other
		name := typeName(v)
		if name == "http.body" {
			if chunked := field(v, "src"); typeName(chunked) == "internal.chunkedReader" {
				return chunked
			}
			break
		}
		inner := innerReader(v)
		if !inner.IsValid() || (!anyWrapper && !slices.Contains(plainWrappers, name)) {
			break
		}
		v = inner
	}
	return v
}

// innerReader returns the first field of v whose type is an interface of readers.
func innerReader(v reflect.Value) reflect.Value {
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		if f := v.Field(i); f.Kind() == reflect.Interface && f.Type().Implements(reflect.TypeFor[io.Reader]()) {
			return field(f)
		}
	}
	return reflect.Value{}
}

// field follows pointers, interfaces and the named fields. It returns the zero Value if one
// is missing.
func field(v reflect.Value, names ...string) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	switch {
	case len(names) == 0:
		return v
	case v.Kind() == reflect.Struct:
		if f, ok := v.Type().FieldByName(names[0]); ok && len(f.Index) == 1 {
			return field(v.Field(f.Index[0]), names[1:]...)
		}
	}
	return reflect.Value{}
}

func typeName(v reflect.Value) string {
	if !v.IsValid() {
		return ""
	}
	return v.Type().String()
}
