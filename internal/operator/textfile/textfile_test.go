package textfile

import (
	"strings"
	"testing"
)

func TestUTF8IsReadWithAndWithoutAMark(t *testing.T) {
	for _, want := range []string{"", "7", `{"نام": "Zoë 漢字 😀"}` + "\r\n"} {
		for _, file := range []string{want, "\ufeff" + want} {
			if got, err := Text([]byte(file)); err != nil || string(got) != want {
				t.Errorf("%q: %q, %v; want %q", file, got, err, want)
			}
		}
	}
}

func TestOtherEncodingsAreRefused(t *testing.T) {
	for file, want := range map[string]string{
		"a,b\nZo\xeb,1":      "line 2, column 3: byte EB is not UTF-8",
		"\xff\xfe{\x00}\x00": "byte FF is not UTF-8. The file is probably in another encoding, such as UTF-16",
		"{\x00}\x00":         "line 1, column 2: a NUL byte. The file is not text, or it is in UTF-16",
	} {
		if _, err := Text([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

func TestWhatIsNoJSONIsPointedAt(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": [1, null, "x"]}`: "",
		" 7 \r\n":               "",
		"":                      "line 1, column 1: there is nothing in it",
		" \r\n ":                "nothing in it",
		"{\n  \"a\": 1,\n}":     `line 2, column 9: a comma before '}'`,
		"[1, 2, ]":              `column 6: a comma before ']'`,
		`{"ü": “x”}`:            `column 7: '“' where JSON wants a straight double quote`,
		`{'a': 1}`:              `column 2: '\'' where`,
		`{"a": 1`:               "column 8: the JSON ends too early",
		`{"a": "1}`:             "ends too early",
		`{"a": 1} }`:            `column 10: '}' after the end`,
		`{"a" 1}`:               `column 6: unexpected '1'`,
		"{a: 1}":                `column 2: unexpected 'a'`,
	} {
		err := CheckJSON([]byte(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
