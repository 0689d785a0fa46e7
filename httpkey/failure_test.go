package httpkey_test

import (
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

func TestFailuresInTheBody(t *testing.T) {
	t.Parallel()
	const none, some, all = 0, 1, 2
	const good, bad = `{"jsonrpc":"2.0","result":{"error":1},"error":null}`, `{"jsonrpc":"2.0","error":{"code":-32000}}`
	for _, c := range []struct {
		failed int
		body   string
	}{
		{all, bad},
		{all, " [" + bad + "," + bad + "]"},
		{some, "[" + bad + "," + good + "]"},
		{none, good},
		{all, `{"errors":[{"message":"no"}],"data":null}`},
		{all, `{"errors":[{"message":"no","path":["pay"]}],"data":{"pay":null}}`},
		{some, `{"errors":[{"message":"no","path":["pay"]}],"data":{"pay":null,"order":7}}`},
		{none, `{"errors":[],"data":null}`},
		{none, `{"errors":[{"message":"row 3"}],"imported":7}`},
		{none, `{"errors":[{"message":"row 3"}],"data":{"imported":7}}`},
		{none, `{"error":"card declined"}`},
		{all, `<?xml version="1.0" encoding="ISO-8859-1"?><methodResponse><fault/></methodResponse>`},
		{all, `<s:Envelope xmlns:s="x"><s:Header><a/></s:Header><s:Body><s:Fault/></s:Body></s:Envelope>`},
		{none, `<Envelope><Body><Report><Fault/></Report></Body></Envelope>`},
		{none, `</p>`},
		{none, ``},
	} {
		for _, config := range []httpkey.Config{{}, {Failed: httpkey.FailedCall}} {
			s := newShop(t, config)
			s.serve = func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
				_, err := io.WriteString(w, c.body)
				return err
			}
			got, set := s.order("k", "tea"), config.Failed != nil
			if got.body != c.body || s.stored(1) == (set && c.failed == all) || strings.Contains(s.log.String(), "Config.Failed") != (!set && c.failed != none) {
				t.Errorf("%s, Failed set is %v: stored is %v, with the answer %v and the log %q", c.body, set, s.stored(1), got, &s.log)
			}
		}
	}
}
