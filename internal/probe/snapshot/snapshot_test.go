package snapshot

import (
	"database/sql"
	"testing"
)

// A row that was inserted twice is the usual sign of a message that was applied twice.
func TestARowCountsAsOftenAsItIsThere(t *testing.T) {
	if d := Compare([]string{"a", "b"}, []string{"b", "a"}); !d.Empty() {
		t.Errorf("another order differs:\n%s", d)
	}
	const want = "expected:  (no further row)\nfound:     a\n"
	if d := Compare([]string{"a", "b"}, []string{"a", "b", "a"}); d.String() != want {
		t.Errorf("got\n%swant\n%s", d, want)
	}
}

func TestValuesCanBeToldApart(t *testing.T) {
	for value, want := range map[string]string{"چای": "چای", "": `""`, "NULL": `"NULL"`, "a b=c": `"a b=c"`, "a\n": `"a\n"`, "\xff": `"\xff"`} {
		if got := format(sql.NullString{String: value, Valid: true}); got != want {
			t.Errorf("%q is shown as %s, want %s", value, got, want)
		}
	}
}
