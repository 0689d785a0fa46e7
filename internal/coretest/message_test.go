package coretest

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

func TestHeader(t *testing.T) {
	var h yekbar.Header
	h.Add("A", "1")
	h.Add("b", "2")
	h.Add("A", "3")
	if got := h.Get("A"); got != "1" {
		t.Errorf("Get: %q, want the first", got)
	}
	if got := h.Get("a"); got != "" {
		t.Errorf("names are not compared exactly: %q", got)
	}
	if vs := h.Values("A"); len(vs) != 2 || string(vs[1]) != "3" {
		t.Errorf("Values: %q", vs)
	}
	before := h
	h.Set("A", "4")
	if len(h) != 2 || h[0].Name != "A" || string(h[0].Value) != "4" || h[1].Name != "b" {
		t.Errorf("Set: %q", h)
	}
	if string(before[0].Value) != "1" {
		t.Error("Set changed the list it was copied from")
	}
	h.Set("c", "5")
	h.Del("b")
	if len(h) != 2 || h.Get("c") != "5" || h.Get("b") != "" {
		t.Errorf("Set of a new name, Del: %q", h)
	}
}

func TestFingerprint(t *testing.T) {
	of := func(payload string, f func(*yekbar.Message) []byte) []byte {
		return f(&yekbar.Message{Payload: []byte(payload)})
	}
	plain := (*yekbar.Message).Fingerprint
	json := yekbar.JSONFingerprint("sent_at", "try")
	for _, c := range []struct {
		name string
		f    func(*yekbar.Message) []byte
		a, b string
		same bool
	}{
		{"bytes", plain, `{"a":1}`, `{"a":1}`, true},
		{"bytes", plain, `{"a":1}`, `{"a": 1}`, false},
		{"JSON spacing and order", json, `{"a":1,"b":[1,2]}`, ` { "b" : [1 ,2], "a":1 } `, true},
		{"JSON ignored fields", json, `{"a":1,"sent_at":1}`, `{"a":1,"sent_at":2,"try":3}`, true},
		{"JSON ignores only outermost", json, `{"x":{"try":1}}`, `{"x":{"try":2}}`, false},
		{"JSON list order", json, `[1,2]`, `[2,1]`, false},
		{"JSON big numbers", json, `{"a":10000000000000000001}`, `{"a":10000000000000000002}`, false},
		{"no JSON", json, `{"a":1`, `{"a":1 `, false},
		{"JSON with bytes after it", json, `{}x`, `{} x`, false},
		{"JSON that is not UTF-8", json, "\"\xff\"", "\"\xfe\"", false},
		{"none", yekbar.NoFingerprint, `1`, `2`, true},
	} {
		if got := bytes.Equal(of(c.a, c.f), of(c.b, c.f)); got != c.same {
			t.Errorf("%s: equal fingerprints of %s and %s: %v", c.name, c.a, c.b, got)
		}
	}
	if n := len(of("", plain)); n != 17 {
		t.Errorf("%d bytes; want a tag and 16", n)
	}
	if bytes.Equal(of(`{}`, yekbar.JSONFingerprint("a"))[:5], of(`{}`, yekbar.JSONFingerprint("b"))[:5]) {
		t.Error("other ignored fields have the same tag: their fingerprints would be compared")
	}
	if !bytes.Equal(of(`{}`, yekbar.JSONFingerprint("a", "b")), of(`{}`, yekbar.JSONFingerprint("b", "a", "b"))) {
		t.Error("the order of ignored fields matters")
	}
}

// releasedCanonical is how the first releases made the bytes that JSONFingerprint hashes.
func releasedCanonical(payload []byte, ignore []string) (canonical []byte, isJSON bool) {
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber()
	var v any
	if !utf8.Valid(payload) || d.Decode(&v) != nil {
		return payload, false
	}
	if _, err := d.Token(); err != io.EOF {
		return payload, false
	}
	if o, ok := v.(map[string]any); ok {
		for _, name := range ignore {
			delete(o, name)
		}
	}
	canonical, err := json.Marshal(v)
	return canonical, err == nil
}

func checkAsReleased(t *testing.T, payload []byte) (isJSON bool) {
	t.Helper()
	for _, ignore := range [][]string{nil, {"", "a", "\ufffd", "\xff"}} {
		canonical, isJSON := releasedCanonical(payload, ignore)
		sum := sha256.Sum256(canonical)
		if got := yekbar.JSONFingerprint(ignore...)(&yekbar.Message{Payload: payload}); !bytes.HasSuffix(got, sum[:16]) || (got[0] == 2) != isJSON {
			t.Fatalf("without %q, the fingerprint of %.300q is not that of %.300q", ignore, payload, canonical)
		}
	}
	return json.Valid(payload)
}

// randomJSON has few different names, so that they are often equal or spelled differently.
func randomJSON(r *rand.Rand, depth int) string {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	space := func() string { return pick("", "", "", " ", "\n\t\r ") }
	text := func() string {
		s := `"`
		for range r.IntN(4) {
			s += pick("a", "a", `\u0061`, "b", "A", " ", "!", ":", ",", "{", "]", "<", `\u003C`, ">", "&", "/", `\/`, `\"`, `\\`, `\b`, `\f`, `\n`, `\r`, `\t`, `\u0008`,
				`\u0000`, `\u001F`, "\x7f", "é", `\u00e9`, "\u2028", `\u2029`, "\uffff", "\ufffd", `\ufffd`, "😀", `\ud83d`, `\ude00`, `\uD83D\uDE00`, "u0061")
		}
		return s + `"`
	}
	kind := r.IntN(2 + min(depth, 3))
	if kind < 2 {
		return space() + pick(text(), text(), "0", "-0", "1.0", "1", "1e999999999999", "-1.5E-7", "true", "false", "null") + space()
	}
	parts := make([]string, r.IntN(1+r.IntN(16)))
	for i := range parts {
		parts[i] = randomJSON(r, depth-1)
		if kind > 2 {
			parts[i] = space() + text() + space() + ":" + parts[i]
		}
	}
	if kind == 2 {
		return space() + "[" + strings.Join(parts, ",") + space() + "]" + space()
	}
	return space() + "{" + strings.Join(parts, ",") + space() + "}" + space()
}

// Workers of earlier releases compare their fingerprints with ours.
func TestJSONFingerprintsStayAsReleased(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		payload := []byte(randomJSON(r, r.IntN(5)))
		if !checkAsReleased(t, payload) {
			t.Fatalf("the test made %q, which is not JSON", payload)
		}
		payload[r.IntN(len(payload))] = "{}[]\",:\\0e \xff"[r.IntN(12)]
		checkAsReleased(t, payload)
		checkAsReleased(t, payload[:r.IntN(len(payload))])
	}
	for _, depth := range []int{10_000, 10_001} {
		checkAsReleased(t, []byte(strings.Repeat(`{"b":1,"c":`, depth)+"0"+strings.Repeat("}", depth)))
		checkAsReleased(t, []byte(strings.Repeat("[", depth)+strings.Repeat("]", depth)))
	}
	// This one doesn't depend on the release of Go.
	got := yekbar.JSONFingerprint("try")(&yekbar.Message{Payload: []byte(`{"z":[1.0,"<\b\u2028\ud83d"], "try":2, "a":0, "\u0061":{}}`)})
	if want := "021e262cd78c333322e4f25fa266b3bf92b34046a8"; hex.EncodeToString(got) != want {
		t.Errorf("got %x, want %s", got, want)
	}
}

// largeJSON returns payloads of about a size that are expensive to decode.
func largeJSON(size int) map[string]string {
	list := func(open, element, end string) string {
		return open + strings.Repeat(element+",", size/(len(element)+1)) + element + end
	}
	var names strings.Builder
	for i := 0; names.Len() < size; i++ {
		fmt.Fprintf(&names, `"%x":0,`, uint32(i)*2654435761)
	}
	return map[string]string{
		"orders":         list("[", `{"sku":"A-1042","quantity":3,"price":"12.50"}`, "]"),
		"numbers":        list("[", "0", "]"),
		"small objects":  list("[", `{"":0}`, "]"),
		"many names":     "{" + names.String() + `"":0}`,
		"one name":       list("{", `"":0`, "}"),
		"escaped names":  list("{", `"\u0061\ud83d\ude00":0`, "}"),
		"escaped text":   `"` + strings.Repeat("<", size) + `"`,
		"one number":     "1e" + strings.Repeat("9", size),
		"deep and large": strings.Repeat(`{"b":0,"a":`, 9999) + list("[", "0", "]") + strings.Repeat("}", 9999),
	}
}

func TestJSONFingerprintNeedsLittleMemory(t *testing.T) {
	for name, payload := range largeJSON(1 << 20) {
		m := &yekbar.Message{Payload: []byte(payload)}
		isJSON := false
		used := testrun.Allocated(func() { isJSON = yekbar.JSONFingerprint("try")(m)[0] == 2 })
		if factor := float64(used) / float64(len(payload)); factor > 5 || !isJSON {
			t.Errorf("%s: it allocates %.0f times the payload; it is JSON: %v", name, factor, isJSON)
		}
	}
}

// BenchmarkJSONFingerprint measures nine kinds of payload.
func BenchmarkJSONFingerprint(b *testing.B) {
	for _, size := range []int{1 << 20, 10 << 20} {
		for name, payload := range largeJSON(size) {
			b.Run(fmt.Sprintf("%s of %d MiB", name, size>>20), func(b *testing.B) {
				m, fingerprint := &yekbar.Message{Payload: []byte(payload)}, yekbar.JSONFingerprint("try")
				b.ReportAllocs()
				for b.Loop() {
					fingerprint(m)
				}
			})
		}
	}
}
