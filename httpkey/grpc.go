package httpkey

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
)

// gRPC, gRPC-Web and the streams of Connect answer 200 even if the call has failed. This file
// finds their own status. A unary call of Connect has an ordinary one.

// The content types, without the codec.
const (
	grpc          = "application/grpc"
	grpcWeb       = "application/grpc-web"
	grpcWebText   = "application/grpc-web-text"
	connectStream = "application/connect"
)

// A frame is a byte with these flags, four bytes of length, and the content.
const (
	frameHead       = 5
	frameCompressed = 0x01
	frameConnectEnd = 0x02
	frameTrailers   = 0x80
)

// serverFaults are the codes that correspond to an HTTP status from 500 on, as gRPC and
// Connect write them.
var serverFaults = []string{"2", "unknown", "4", "deadline_exceeded", "12", "unimplemented", "13", "internal", "14", "unavailable", "15", "data_loss"}

var errNoCallStatus = errors.New("yekbar/httpkey: the answer of a gRPC or Connect call has no readable status, so the call may have failed: let the function write the whole answer, and compress it with gzip or not at all")

// mediaType returns the answer's content type, without parameters and a suffix such as +json.
func (a *answer) mediaType() string {
	t, _, _ := strings.Cut(a.get("Content-Type"), ";")
	t, _, _ = strings.Cut(t, "+")
	return strings.ToLower(strings.TrimSpace(t))
}

// callStatus returns 400 or 500 for a call that has failed, and otherwise the answer's status.
func (a *answer) callStatus() (int, error) {
	code := cmp.Or(a.get(http.TrailerPrefix+"Grpc-Status"), a.get("Grpc-Status"))
	switch a.mediaType() {
	case grpc:
	case grpcWeb:
		code = cmp.Or(webCode(a.plainBody()), code)
	case grpcWebText:
		code = cmp.Or(webCode(fromBase64(a.plainBody())), code)
	case connectStream:
		code = connectCode(a.plainBody())
	default:
		return a.status, nil
	}
	switch code = strings.TrimSpace(code); {
	case code == "":
		return 0, errNoCallStatus
	case code == "0":
		return a.status, nil
	case slices.Contains(serverFaults, code):
		return http.StatusInternalServerError, nil
	}
	return http.StatusBadRequest, nil
}

// webCode returns the status in a body of gRPC-Web, or "".
func webCode(body []byte) string {
	for line := range strings.Lines(string(endFrame(body, frameTrailers))) {
		if name, value, _ := strings.Cut(line, ":"); strings.EqualFold(name, "Grpc-Status") {
			return value
		}
	}
	return ""
}

// connectCode returns the error's code in a stream of Connect, "0" for a success, or "".
func connectCode(body []byte) string {
	var end struct{ Error *struct{ Code string } }
	switch {
	case json.Unmarshal(endFrame(body, frameConnectEnd), &end) != nil:
		return ""
	case end.Error == nil:
		return "0"
	}
	return cmp.Or(end.Error.Code, "unknown")
}

// endFrame returns the content of the frame with a flag, or nil if there is no readable one.
func endFrame(body []byte, flag byte) []byte {
	for len(body) >= frameHead {
		flags, size, rest := body[0], binary.BigEndian.Uint32(body[1:]), body[frameHead:]
		switch {
		case int64(size) > int64(len(rest)):
			return nil
		case flags&flag == 0:
			body = rest[size:]
		case flags&frameCompressed != 0:
			return gunzip(rest[:size])
		default:
			return rest[:size]
		}
	}
	return nil
}

// fromBase64 returns nil for an invalid text. Each frame may have padding of its own.
func fromBase64(text []byte) (body []byte) {
	for group := range slices.Chunk(text, 4) {
		var err error
		if body, err = base64.StdEncoding.AppendDecode(body, group); err != nil {
			return nil
		}
	}
	return body
}

// plainBody returns the answer's body without the content encoding gzip.
func (a *answer) plainBody() []byte {
	if strings.EqualFold(a.get("Content-Encoding"), "gzip") {
		return gunzip(a.body)
	}
	return a.body
}

// gunzip returns at most 32 MiB, and nil if b is not valid.
func gunzip(b []byte) []byte {
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil
	}
	if b, err = io.ReadAll(io.LimitReader(r, 32<<20)); err != nil {
		return nil
	}
	return b
}

// acceptOnlyGzip keeps the function from compressing a status in a way that endFrame can't read.
func acceptOnlyGzip(request http.Header) {
	for _, name := range []string{"Grpc-Accept-Encoding", "Connect-Accept-Encoding"} {
		if strings.Contains(request.Get(name), "gzip") {
			request.Set(name, "gzip")
		} else {
			request.Del(name)
		}
	}
}
