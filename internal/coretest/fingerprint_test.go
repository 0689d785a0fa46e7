package coretest

import (
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
)

func conflicts(stored, received []byte) bool {
	return yekbar.Claim{Fingerprint: received}.Conflict(yekbar.Claimed{Fingerprint: stored}) != nil
}

func TestAFingerprintWithoutATagIsComparedWhole(t *testing.T) {
	for name, form := range map[string]func(sum []byte) []byte{
		"20 bytes":           func(sum []byte) []byte { return sum[:20] },
		"32 bytes":           func(sum []byte) []byte { return sum[:32] },
		"64 bytes":           func(sum []byte) []byte { return sum },
		"a tag and 32 bytes": func(sum []byte) []byte { return append([]byte{0x80}, sum[:32]...) },
		"hex":                func(sum []byte) []byte { return fmt.Appendf(nil, "%x", sum) },
		"a text":             func(sum []byte) []byte { return fmt.Append(nil, sum[:10]) },
	} {
		for i := range 100 {
			a, b := sha512.Sum512(fmt.Append(nil, "a", i)), sha512.Sum512(fmt.Append(nil, "b", i))
			if name == "20 bytes" && a[0] == b[0] {
				continue // such a pair looks like two versions of one tag
			}
			if !conflicts(form(a[:]), form(b[:])) || conflicts(form(a[:]), form(a[:])) {
				t.Errorf("%s, pair %d: want a conflict only for another payload", name, i)
			}
		}
	}
}

func TestAnotherTagMakesNoConflict(t *testing.T) {
	a, b := sha256.Sum256([]byte("a")), sha256.Sum256([]byte("b"))
	for _, tags := range [][2]string{
		{"\x80", "\x81"}, {"v1", "v2"}, {"\x80old", "\x80new"}, {"\x80v01", "\x81v02"},
		{"\x80amount-currency", "\x80whole-json-body"}, {strings.Repeat("\x80", 16), strings.Repeat("\x81", 16)},
	} {
		if conflicts(append([]byte(tags[0]), a[:16]...), append([]byte(tags[1]), b[:16]...)) {
			t.Errorf("the tags %q make a conflict", tags)
		}
	}
}
