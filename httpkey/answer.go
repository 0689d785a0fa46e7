package httpkey

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// maxHeader is the size in bytes of the largest headers of an answer, as HTTP/1.1 sends them.
const maxHeader = 256 << 10

// An answer is what a HandlerFunc has written.
type answer struct {
	status int
	header http.Header // trailers have http.TrailerPrefix
	body   []byte
	means  int // the status that it stands for, see Handler.judge; not stored
}

// get returns the first value of a header, also if its name is not canonical.
func (a *answer) get(name string) string {
	for n, values := range a.header {
		if strings.EqualFold(n, name) && len(values) > 0 {
			return values[0]
		}
	}
	return ""
}

// notStored are the headers of the first answer that a repeat doesn't get. They
// belong to one connection or one moment, and a cookie can be a secret that has
// changed since.
var notStored = map[string]bool{
	"Connection": true, "Content-Length": true, "Date": true, "Keep-Alive": true, "Proxy-Authenticate": true,
	"Proxy-Connection": true, "Set-Cookie": true, "Te": true, "Trailer": true, "Transfer-Encoding": true, "Upgrade": true,
}

// encode returns the answer as it is stored: the status, the headers and the body,
// like an HTTP message.
func (a *answer) encode() []byte {
	skip := map[string]bool{}
	for name := range a.header {
		if notStored[http.CanonicalHeaderKey(name)] {
			skip[name] = true
		}
	}
	var b bytes.Buffer
	b.WriteString(strconv.Itoa(a.status) + "\r\n")
	_ = a.header.WriteSubset(&b, skip) // a bytes.Buffer never fails
	for name, values := range a.header {
		if !strings.HasPrefix(name, http.TrailerPrefix) { // WriteSubset has left only trailers out
			continue
		}
		for _, v := range values {
			b.WriteString(headerValue(name) + ": " + v + "\r\n")
		}
	}
	b.WriteString("\r\n")
	b.Write(a.body)
	return b.Bytes()
}

// decodeAnswer applies no limit, and accepts control characters in headers: an earlier
// release stored them. Its errors don't quote the answer.
func decodeAnswer(stored []byte) (*answer, error) {
	head, body, whole := bytes.Cut(stored, []byte("\r\n\r\n"))
	lines := strings.Split(string(head), "\r\n")
	status, err := strconv.Atoi(lines[0])
	if !whole || err != nil || status < http.StatusOK || status >= http.StatusBadRequest {
		return nil, errors.New("yekbar/httpkey: the stored result is no answer of httpkey: check that no consumer has the handler's name")
	}
	a := &answer{status: status, header: http.Header{}, body: body}
	for _, line := range lines[1:] {
		if name, value, _ := strings.Cut(line, ": "); !notStored[http.CanonicalHeaderKey(name)] {
			a.header.Add(name, headerValue(value))
		}
	}
	return a, nil
}

// headerValue replaces control characters by spaces, as net/http does with line breaks.
// HTTP allows none but the tab (RFC 9110, 5.5), and clients refuse an answer that has one.
func headerValue(s string) string {
	b := []byte(s) // not runes: a value may be Latin-1
	for i, c := range b {
		if (c < ' ' && c != '\t') || c == 0x7f {
			b[i] = ' '
		}
	}
	return string(b)
}

// send writes the answer. It keeps the headers that middleware has set, unless the
// answer has them too.
func (a *answer) send(w http.ResponseWriter) {
	h := w.Header()
	for name, values := range a.header {
		if name == "Set-Cookie" || name == "Vary" { // each value stands for itself
			values = append(h[name], values...)
		}
		h[name] = values
	}
	w.WriteHeader(a.status)
	if len(a.body) > 0 {
		_, _ = w.Write(a.body) // the client repeats its request if it gets no answer
	}
}

// A recorder is the http.ResponseWriter of a HandlerFunc. It keeps the answer in
// memory until COMMIT, with the rules of net/http.
type recorder struct {
	header http.Header // what Header returns
	answer answer      // its status is 0 until WriteHeader
	limit  int64       // the size of the largest body
	err    error       // why the answer must not be committed
}

func newRecorder(limit int64) *recorder { return &recorder{header: http.Header{}, limit: limit} }

// Header implements http.ResponseWriter. Changes after WriteHeader have no effect,
// except for the trailers of gRPC.
func (r *recorder) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter. The first status counts. But if an
// error follows a success, as when a function notices a failure while it writes the
// body, the change must not be committed.
func (r *recorder) WriteHeader(status int) {
	switch {
	case status < 100 || status > 999:
		panic(fmt.Sprintf("yekbar/httpkey: WriteHeader was called with %d, which is no HTTP status", status))
	case status == http.StatusSwitchingProtocols:
		r.err = errors.New("yekbar/httpkey: the function answered 101, but httpkey can't switch protocols")
	case status < 200: // not sent
	case r.answer.status == 0:
		r.answer.status = status
		r.keepHeader(r.header)
	case r.answer.status < http.StatusBadRequest && status >= http.StatusBadRequest:
		r.err = fmt.Errorf("yekbar/httpkey: the function answered %d and then %d: write the answer after everything that can fail", r.answer.status, status)
	}
}

// keepHeader copies the headers into the answer.
func (r *recorder) keepHeader(h http.Header) {
	size := 0
	for name, values := range h {
		for _, v := range values {
			size += len(name) + len(v) + len(": \r\n")
		}
	}
	if size > maxHeader {
		r.err = fmt.Errorf("yekbar/httpkey: the headers of the answer have %d bytes, and the limit is %d: move data into the body", size, maxHeader)
		return
	}
	r.answer.header = h.Clone()
	for _, values := range r.answer.header {
		for i, v := range values {
			values[i] = headerValue(v)
		}
	}
}

// keepTrailers adds the trailers to the answer. net/http knows two kinds: those that the header
// Trailer has announced, and those with a prefix.
func (r *recorder) keepTrailers() {
	h := r.answer.header
	for name := range strings.SplitSeq(strings.Join(h["Trailer"], ","), ",") {
		name = http.CanonicalHeaderKey(strings.TrimSpace(name))
		if r.header[name] != nil {
			h[http.TrailerPrefix+name] = r.header[name]
		}
	}
	h.Del("Trailer")
	for name, values := range r.header {
		if strings.HasPrefix(name, http.TrailerPrefix) {
			h[name] = values
		}
	}
	r.keepHeader(h)
}

// Write implements http.ResponseWriter.
func (r *recorder) Write(p []byte) (int, error) {
	if r.answer.status == 0 {
		r.WriteHeader(http.StatusOK)
	}
	switch {
	case r.answer.status == http.StatusNoContent || r.answer.status == http.StatusNotModified:
		return 0, http.ErrBodyNotAllowed
	case int64(len(r.answer.body)+len(p)) > r.limit:
		r.err = fmt.Errorf("yekbar/httpkey: the answer is larger than Config.MaxBody, which is %d bytes: answer with a link to the data, or raise the limit", r.limit)
		return 0, r.err
	}
	r.answer.body = append(r.answer.body, p...)
	return len(p), nil
}

// finish returns the answer, or why the change must not be committed.
func (r *recorder) finish() (*answer, error) {
	if r.answer.status == 0 {
		r.WriteHeader(http.StatusOK)
	}
	if strings.HasPrefix(r.answer.mediaType(), grpc) {
		r.keepTrailers()
	}
	return &r.answer, r.err
}
