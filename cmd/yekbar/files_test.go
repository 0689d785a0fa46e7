package main

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

// saved returns a text as people's editors, spreadsheets and shells save it.
// The program can read all of them, except a legacy code page.
func saved(text string) map[string]string {
	wide := func(order binary.AppendByteOrder, text string) string {
		var b []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			b = order.AppendUint16(b, unit)
		}
		return string(b)
	}
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"clean":                       text,
		"mark":                        "\ufeff" + text,
		"Windows":                     windows,
		"Windows, mark":               "\ufeff" + windows,
		"old Mac":                     strings.ReplaceAll(text, "\n", "\r"),
		"no line end":                 strings.TrimSuffix(text, "\n"),
		"blank lines":                 text + "\n \n",
		"UTF-16, Notepad, PowerShell": wide(binary.LittleEndian, "\ufeff"+windows),
		"UTF-16, big-endian":          wide(binary.BigEndian, "\ufeff"+text),
		codePage:                      strings.ReplaceAll(text, "ë", "\xeb"),
	}
}

const codePage = "Windows-1252"

// savedFiles calls do with a file for each way to save a text.
func savedFiles(t *testing.T, text string, do func(t *testing.T, file string, legible bool)) {
	t.Helper()
	for name, content := range saved(text) {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			do(t, file, name != codePage)
		})
	}
}

func TestImportsAsPeopleSaveThem(t *testing.T) {
	for name, text := range map[string]string{
		"CSV":                   "id,name,at\na,Zoë,2026-01-02\nb,\"x, y\",2026-01-03\nc,z,\n",
		"CSV of a spreadsheet":  "Inbox;;\n\nid;name;at\na;Zoë;2026-01-02\nb;x, y;2026-01-03\nc;z;\n",
		"CSV with tabs":         "id\tname\tat\na\tZoë\t2026-01-02\nb\t\t2026-01-03\nc\t\tNULL\n",
		"JSON":                  `[{"id": "a", "name": "Zoë", "at": "2026-01-02"},` + "\n" + `{"id": "b", "at": "2026-01-03"}, {"id": "c", "at": null}]` + "\n",
		"JSON, one line a row":  `{"id": "a", "name": "Zoë", "at": "2026-01-02"}` + "\n" + `{"at": "2026-01-03", "id": "b"}` + "\n" + `{"id": "c"}` + "\n",
		"JSON of MongoDB's own": `{"id": "a", "name": "Zoë", "at": {"$date": "2026-01-02T00:00:00Z"}}` + "\n" + `{"id": "b", "at": {"$date": "2026-01-03T00:00:00Z"}}` + "\n" + `{"id": "c"}` + "\n",
	} {
		t.Run(name, func(t *testing.T) {
			savedFiles(t, text, func(t *testing.T, file string, _ bool) { // the letter that is not ASCII is in a column that is not needed
				s := newShop(t)
				args := []string{"import", "--file", file, "--id-column", "id", "--time-column", "at", "--consumer", "inventory", "--reason", "move"}
				s.want(3, "3 rows read: 2 new, 0 claimed before, 1 refused", args...)
				if a, err := s.store.Claim(t.Context(), "inventory", "a"); err != nil || a.At.Format("2006-01-02") != "2026-01-02" {
					t.Errorf("%+v, %v", a, err)
				}
			})
		})
	}
}

func TestOrdersAsPeopleSaveThem(t *testing.T) {
	text := `{"invoice":"1","lines":[{"sku":"Zoë","quantity":1}]}` + "\n" + `{"invoice":"2","lines":[{"sku":"b","quantity":2}]}` + "\n"
	savedFiles(t, text, func(t *testing.T, file string, legible bool) {
		t.Parallel()
		totals := filepath.Join(t.TempDir(), "totals")
		r := call(t, nil, "demo", "--input", file, "--totals", totals, "--workers", "1", "--kills", "0", "--duplicates", "0")
		got, err := os.ReadFile(totals)
		if err != nil {
			t.Fatal(err)
		}
		if !legible {
			if r.status != 3 || !strings.Contains(r.stderr, "line 1: column 35: byte EB is not UTF-8") {
				t.Errorf("exit status %d", r.status)
			}
			return
		}
		if r.status != 0 || !strings.Contains(string(got), "Zoë\t1\n") || !strings.Contains(string(got), "b\t2\n") {
			t.Errorf("exit status %d, totals %q", r.status, got)
		}
	})
}

func TestPayloadsAsPeopleSaveThem(t *testing.T) {
	text := "{\n  \"name\": \"Zoë\"\n}\n"
	savedFiles(t, text, func(t *testing.T, file string, legible bool) {
		s := newShop(t)
		args := []string{"dead", "replay", "inventory", "/shop 536365", "--payload", file, "--reason", "x"}
		if !legible {
			s.want(2, "byte EB is not UTF-8", args...)
			return
		}
		s.want(0, "replayed", args...)
		shown := s.object(0, "parked", "show", "inventory", "/shop 536365")
		payload, _ := shown["payload"].(map[string]any)["text"].(string)
		var got, want any
		if err := json.Unmarshal([]byte(payload), &got); err != nil || json.Unmarshal([]byte(text), &want) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("payload %q, %v", payload, err)
		}
	})
}

func TestUTF16NeedsItsMark(t *testing.T) {
	r := newShop(t).call("{\x00}\x00", "dead", "replay", "inventory", "/shop 536365", "--payload", "-", "--reason", "x")
	if r.status != 2 || !strings.Contains(r.stderr, "in UTF-16: save it as UTF-8") {
		t.Errorf("exit status %d", r.status)
	}
}

// A binary payload may begin with the same bytes as a byte-order mark.
func TestBinaryPayloadsAreNotConverted(t *testing.T) {
	const payload = "\xff\xfe{\x00}\x00"
	s := newShop(t)
	if r := s.call(payload, "dead", "replay", "inventory", "bell", "--payload", "-", "--reason", "x"); r.status != 0 {
		t.Fatal(r.stderr)
	}
	if got := s.call("", "parked", "show", "inventory", "bell", "--raw", "-").stdout; got != payload {
		t.Errorf("the payload is %q", got)
	}
}

func TestFilesHaveALimit(t *testing.T) {
	s := newShop(t)
	file := filepath.Join(t.TempDir(), "large")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, 128<<20+1)); err != nil {
		t.Fatal(err)
	}
	const limit = "larger than the limit of 128 MiB"
	s.want(2, limit, "dead", "replay", "inventory", "bell", "--payload", file, "--reason", "x")
	r := call(t, nil, "verify", "--database", "postgres://127.0.0.1:1/none", "--setup", file, "--messages", file, "--state", "SELECT 1", "--", "true")
	if r.status != 2 || strings.Count(r.stderr, limit) != 2 {
		t.Errorf("verify: exit status %d", r.status)
	}
	stream, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if r := call(t, stream, "dead", "replay", "inventory", "bell", "--payload", "-", "--reason", "x", "--database", s.url); r.status != 2 || !strings.Contains(r.stderr, limit) {
		t.Errorf("standard input: exit status %d", r.status)
	}
}
