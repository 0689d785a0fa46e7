package textfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"unicode/utf8"
)

// CheckJSON returns an *Error if text is not a JSON value.
func CheckJSON(text []byte) error {
	var value json.RawMessage
	switch err := json.NewDecoder(bytes.NewReader(text)).Decode(&value); {
	case errors.Is(err, io.EOF):
		return errorAt(text, 0, "there is nothing in it")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errorAt(text, len(text), "the JSON ends too early: a bracket or a quote is not closed")
	}
	var syntax *json.SyntaxError
	if err := json.Unmarshal(text, &value); !errors.As(err, &syntax) {
		return err
	}
	c, size := utf8.DecodeLastRune(text[:syntax.Offset]) // Offset is after the wrong character
	at := int(syntax.Offset) - size
	before := bytes.TrimRight(text[:at], " \t\r\n")
	switch {
	case strings.ContainsRune("}]", c) && bytes.HasSuffix(before, []byte(",")):
		return errorAt(text, len(before)-1, "a comma before %q, which JSON forbids: remove it", c)
	case strings.ContainsRune("“”„‘’'", c):
		return errorAt(text, at, "%q where JSON wants a straight double quote", c)
	case json.Valid(before):
		return errorAt(text, at, "%q after the end of the JSON value", c)
	}
	return errorAt(text, at, "unexpected %q: this is not JSON", c)
}
