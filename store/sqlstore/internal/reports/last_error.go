package reports

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// lastOfErrors decodes the last error from the end of a text that sqlvalue.EncodeErrors
// wrote. It returns a list of one error, or of none. ok is false if tail doesn't have
// the whole error, or has another form.
func lastOfErrors(tail []byte) (last []string, ok bool) {
	if string(tail) == "[]" {
		return nil, true
	}
	body, ok := bytes.CutSuffix(tail, []byte(`"]`))
	if !ok {
		return nil, false
	}
	// Most errors escape only quotes. They are decoded on the way to their beginning, because
	// encoding/json takes ten times as long.
	var room [longestTail]byte
	at, simple := len(room), true
	for i := len(body) - 1; i > 0; i-- {
		c := body[i]
		if c == '"' {
			// A quote within a string follows a backslash. The quote that begins it never does.
			if body[i-1] != '\\' {
				if simple && utf8.Valid(room[at:]) {
					return []string{string(room[at:])}, true
				}
				return decodeError(tail[i : len(tail)-1])
			}
			i--
		}
		if c == '\\' || at == 0 {
			simple = false
			continue
		}
		at--
		room[at] = c
	}
	return nil, false
}

func decodeError(quoted []byte) (last []string, ok bool) {
	var text string
	if json.Unmarshal(quoted, &text) != nil {
		return nil, false
	}
	return []string{text}, true
}
