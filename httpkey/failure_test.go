package httpkey_test

import (
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func frame(flags byte, content string) string {
	return string(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(content)))) + content
}

func zipped(text string) string {
	var b strings.Builder
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func TestCallsThatFailWithStatus200(t *testing.T) {
	t.Parallel()
	const committed, rolledBack, refused = "committed", "rolled back", "refused"
	data, ok, bad := frame(0, "grpc-status: 3"), frame(0x80, "grpc-status:0\r\n"), frame(0x80, "a: b\r\nGrpc-Status: 9\r\n")
	text := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	for _, c := range []struct{ contentType, header, body, trailer, want string }{
		{"grpc", "grpc-status=5", "", "", rolledBack},
		{"grpc+proto", "", data, "Trailer:Grpc-Status=13", rolledBack},
		{"grpc", "Trailer=Grpc-Message, grpc-status", data, "Grpc-Status=9", rolledBack},
		{"grpc", "Trailer=Grpc-Status", data, "Grpc-Status=0", committed},
		{"grpc", "", data, "", refused},
		{"grpc-web", "Grpc-Status=5", "", "", rolledBack},
		{"grpc-web+json", "", data + ok, "", committed},
		{"GRPC-Web; a=b", "", data + bad, "", rolledBack},
		{"grpc-web", "", data + frame(0x81, zipped("grpc-status: 0")), "", committed},
		{"grpc-web", "Content-Encoding=gzip", zipped(data + bad), "", rolledBack},
		{"grpc-web", "", data + frame(0x81, "not gzip"), "", refused},
		{"grpc-web", "", data + ok[:9], "", refused},
		{"grpc-web-text", "", text(data) + text(ok), "", committed},
		{"grpc-web-text+proto", "", text(data) + text(bad), "", rolledBack},
		{"connect+json", "", frame(0, `{"error":{}}`) + frame(2, `{"metadata":{"error":["x"]}}`), "", committed},
		{"connect+proto", "", data + frame(2, `{"error":{}}`), "", rolledBack},
		{"connect+proto", "", data, "", refused},
		{"octet-stream", "", data + bad, "", committed},
	} {
		s := newShop(t, httpkey.Config{})
		s.serve = func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
			set := func(header string) {
				if name, value, ok := strings.Cut(header, "="); ok {
					w.Header()[name] = []string{value}
				}
			}
			set("Content-Type=application/" + c.contentType)
			set(c.header)
			_, err := io.WriteString(w, c.body)
			set(c.trailer)
			return err
		}
		first, second := s.order("k", "tea"), s.order("k", "tea")
		if s.stored(1) != (c.want == committed) || second.replayed() != s.stored(1) || (first.status != http.StatusOK) != (c.want == refused) {
			t.Errorf("%q: stored is %v, with the answers %v and %v", c, s.stored(1), first, second)
		}
	}
}

// answering returns a shop whose function answers 200 with a body.
func answering(t *testing.T, c httpkey.Config, body string) *shop {
	s := newShop(t, c)
	s.serve = func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
		_, err := io.WriteString(w, body)
		return err
	}
	return s
}

const (
	jsonRPCCall   = `{"jsonrpc":"2.0","method":"pay","id":1}`
	jsonRPCResult = `{"jsonrpc":"2.0","result":{"error":1},"error":null}`
	jsonRPCError  = `{"jsonrpc":"2.0","error":{"code":-32000}}`
	graphQLCall   = `{"query":"mutation { pay }"}`
	graphQLError  = `{"errors":[{"message":"no"}],"data":null}`
	soapCall      = `<?xml version="1.0"?><s:Envelope xmlns:s="x"><s:Body><Pay/></s:Body></s:Envelope>`
	soapFault     = `<s:Envelope xmlns:s="x"><s:Header><a/></s:Header><s:Body><s:Fault/></s:Body></s:Envelope>`
)

func TestAFailedCallIsRolledBackByDefault(t *testing.T) {
	t.Parallel()
	const upload = "--b\r\nContent-Disposition: form-data; name=\"operations\"\r\n\r\n" + graphQLCall + "\r\n--b--\r\n"
	for _, c := range []struct {
		query, contentType, request, answer string
		committed                           bool
	}{
		{request: graphQLCall, answer: graphQLError},
		{request: graphQLCall, answer: `{"errors":[{"message":"no"}]}`},
		{request: graphQLCall, answer: `{"errors":[{"message":"no","path":["pay"]}],"data":{"pay":null}}`},
		{request: `{"query":"# pays\nmutation Pay($n: Int) { pay }"}`, answer: graphQLError},
		{request: `{"query":"fragment F on Order { id } mutation { pay { ...F } }"}`, answer: graphQLError},
		{request: `{"extensions":{"persistedQuery":{"version":1}}}`, answer: graphQLError},
		{request: "[" + graphQLCall + "," + graphQLCall + "]", answer: "[" + graphQLError + "," + graphQLError + "]"},
		{contentType: "application/graphql", request: `mutation { pay }`, answer: graphQLError},
		{contentType: "application/x-www-form-urlencoded", request: `query=mutation+%7Bpay%7D`, answer: graphQLError},
		{contentType: "application/x-www-form-urlencoded", request: graphQLCall, answer: graphQLError},
		{contentType: "multipart/form-data; boundary=b", request: upload, answer: graphQLError},
		{query: "?query=mutation%7Bpay%7D", answer: graphQLError},
		{request: jsonRPCCall, answer: jsonRPCError},
		{request: "[" + jsonRPCCall + "," + jsonRPCCall + "]", answer: " [" + jsonRPCError + "," + jsonRPCError + "]"},
		{request: soapCall, answer: soapFault},
		{contentType: `multipart/related; start-info="application/soap+xml"`, request: "--b", answer: soapFault},
		{request: `<methodCall/>`, answer: `<?xml version="1.0" encoding="ISO-8859-1"?><methodResponse><fault/></methodResponse>`},

		// The client is told that something took effect, or isn't told that it has failed.
		{committed: true, request: jsonRPCCall, answer: jsonRPCResult},
		{committed: true, request: "[" + jsonRPCCall + "," + jsonRPCCall + "]", answer: "[" + jsonRPCError + "," + jsonRPCResult + "]"},
		{committed: true, request: `[{"jsonrpc":"2.0","method":"notify"},` + jsonRPCCall + "]", answer: "[" + jsonRPCError + "]"},
		{committed: true, request: graphQLCall, answer: `{"errors":[{"message":"no","path":["pay"]}],"data":{"pay":null,"order":7}}`},
		{committed: true, request: graphQLCall, answer: `{"errors":[],"data":null}`},
		{committed: true, request: soapCall, answer: `<Envelope><Body><Report><Fault/></Report></Body></Envelope>`},

		// An ordinary API has an answer with the same members.
		{committed: true, request: `{"rows":[1,2]}`, answer: graphQLError},
		{committed: true, request: `{"query":"mutation of tea"}`, answer: graphQLError},
		{committed: true, request: `{"query":"{\"match\":\"tea\"}"}`, answer: graphQLError},
		{committed: true, request: `{"method":"card"}`, answer: jsonRPCError},
		{committed: true, request: `<order/>`, answer: soapFault},
		{committed: true, answer: graphQLError},
	} {
		s := answering(t, httpkey.Config{}, c.answer)
		got := s.post("/orders"+c.query, c.request, "Idempotency-Key: k", "Content-Type: "+cmp.Or(c.contentType, "application/json"))
		if got.status != http.StatusOK || got.body != c.answer || s.stored(1) != c.committed || s.log.Len() > 0 {
			t.Errorf("%+v: stored is %v, with the answer %v and the log %q", c, s.stored(1), got, &s.log)
		}
	}
}

func TestFailedReplacesTheDefault(t *testing.T) {
	t.Parallel()
	s := answering(t, httpkey.Config{Failed: func(http.Header, []byte) bool { return false }}, graphQLError)
	s.order("k", graphQLCall)
	if !s.stored(1) {
		t.Error("the declined payment is not stored")
	}
}

func TestFailedCallLooksOnlyAtTheAnswer(t *testing.T) {
	t.Parallel()
	for body, failed := range map[string]bool{
		jsonRPCError:  true,
		graphQLError:  true,
		soapFault:     true,
		jsonRPCResult: false,

		"[" + jsonRPCError + "," + jsonRPCResult + "]":           false,
		`{"errors":[{"message":"row 3"}],"imported":7}`:          false,
		`{"errors":[{"message":"row 3"}],"data":{"imported":7}}`: false,
		`{"error":"card declined"}`:                              false,

		`</p>`: false,
		``:     false,
	} {
		s := answering(t, httpkey.Config{Failed: httpkey.FailedCall}, body)
		if got := s.order("k", "tea"); got.body != body || s.stored(1) == failed {
			t.Errorf("%s: stored is %v, with the answer %v", body, s.stored(1), got)
		}
	}
}
