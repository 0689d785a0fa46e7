package terminal

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

func TestCorrectedPayload(t *testing.T) {
	utf16 := "\xff\xfe{\x00}\x00"
	for _, test := range []struct {
		old, file string
		asIs      bool
		want      string // or, with a ! in front, a part of the error
	}{
		{`{"a":1}`, `{"a":2}`, false, `{"a":2}`},
		{`{"a":1}`, "\ufeff{\"a\":\r\n2}\r\n", false, "{\"a\":\n2}\n"},
		{`{"a":1}`, utf16, false, "!such as UTF-16"},
		{`{"a":1}`, utf16, true, utf16},
		{`{"a":1}`, "{\"a\":2,\n}", false, "!line 1, column 7: a comma before '}'"},
		{`{"a":1`, `{"a":2,}`, false, "!a comma"},
		{`{"a":1}`, "", false, "!empty"},
		{`{"a":1}`, "", true, ""},
		{`{"a":1}`, "{\"a\":\"\xe9\"}", false, "!Windows-1252"},
		{"a,b\r\n1,2", "\ufeffa,b\r\n1,3", false, "a,b\r\n1,3"},
		{"plain", "{", false, "{"},
		{"\x00\xff", utf16, false, utf16}, // the old payload is not text, so the new one may be any bytes
		{"", "{", false, "{"},
	} {
		b := newBench(t)
		b.addDead("1", yekbar.ReasonAttempts, func(h *yekbar.HeldMessage) { h.Message.Payload = []byte(test.old) })
		err := b.run(b.PlanReplay(t.Context(), operate.Choice{Consumer: "c", IDs: []string{"1"}}, operate.ReplayOptions{Correction: &operate.Correction{File: []byte(test.file), AsIs: test.asIs}}))
		if problem, ok := strings.CutPrefix(test.want, "!"); ok {
			b.refused(err, "--payload", problem, "--as-is")
			b.wantState("1", yekbar.StateDead)
			continue
		}
		b.want(err)
		for h, err := range b.store.Held(t.Context(), yekbar.HeldFilter{}) {
			if err != nil || string(h.Message.Payload) != test.want {
				t.Errorf("%q over %q became %q, %v; want %q", test.file, test.old, h.Message.Payload, err, test.want)
			}
		}
	}
}
