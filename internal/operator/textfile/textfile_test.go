package textfile

import (
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestTextIsReadAsPeopleSaveIt(t *testing.T) {
	long := strings.Repeat(`{"name": "Zoë 漢字 😀"}`+"\r\n", 2000)
	for _, want := range []string{`{"sku":"A-1"}`, "7", "", `{"نام": "قند"}`, long} {
		for name, file := range map[string]string{
			"plain":               want,
			"UTF-8 with a mark":   "\ufeff" + want,
			"UTF-16 LE, marked":   inUTF16(binary.LittleEndian, "\ufeff"+want),
			"UTF-16 BE, marked":   inUTF16(binary.BigEndian, "\ufeff"+want),
			"UTF-16 LE, unmarked": inUTF16(binary.LittleEndian, want),
			"UTF-16 BE, unmarked": inUTF16(binary.BigEndian, want),
		} {
			if got, err := Decode([]byte(file)); err != nil || string(got) != want {
				t.Errorf("%s: %.60q, %v; want %.60q", name, got, err, want)
			}
		}
	}
}

func TestWhatIsNoTextIsNamed(t *testing.T) {
	for file, want := range map[string]string{
		"a,b\nZo\xeb,1": "line 2, column 3: byte EB is not UTF-8",
		"漢\x00字字字字字字字字字字字字字字字字字字": "line 1, column 2: a NUL byte",
		"\xff\xfe{":             "broken",
		"\xff\xfe\x00\xd8":      "broken",
		"\xff\xfe\x00\xd8{\x00": "broken",
	} {
		if _, err := Decode([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
}

func TestABrokenReaderIsReported(t *testing.T) {
	failure := errors.New("the disk")
	for _, begin := range []string{"", "\xff\xfea\x00"} {
		r, err := NewReader(io.MultiReader(strings.NewReader(begin), iotest.ErrReader(failure)))
		if err == nil {
			_, err = io.ReadAll(r)
		}
		if !errors.Is(err, failure) {
			t.Errorf("after %q: %v", begin, err)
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
