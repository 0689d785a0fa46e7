package errortext

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

const (
	// maxSearched is how many bytes of a payload are compared with an error.
	maxSearched = 256 << 10
	// maxMatches limits the work.
	maxMatches = 1000
)

// Stamped returns the text to store for an error that has just happened. Its stamp has the error's
// facts, and says where the text has values of m, which may be nil.
func Stamped(err error, m *yekbar.Message, release string) string {
	text := plain.CutForStamp(err.Error())
	facts := errorkind.Of(err)
	stamp := plain.Stamp{At: time.Now(), Release: release, Kind: string(facts.Kind), Code: facts.Code, Place: facts.Place}
	if m == nil {
		return stamp.On(text)
	}
	searched := text
	if bug := runtime.Error(nil); errors.As(err, &bug) { // its only values are numbers
		searched = strings.TrimSuffix(text, bug.Error())
	}
	stamp.Data = findData(searched, m)
	return stamp.On(text)
}

// A search finds the texts of a message in an error.
type search struct {
	text    string
	shaped  []plain.Span // these values need no note, because their shape shows them
	found   []plain.Span
	tried   map[[2]string]bool // fields and their values
	matches int
}

func findData(text string, m *yekbar.Message) []plain.Span {
	s := search{text: text, shaped: findValues(nil, text, nil), tried: map[[2]string]bool{}}
	s.find("id message", m.ID)
	s.find("key", m.OrderingKey)
	s.find("subject", m.Subject)
	for _, h := range m.Header {
		s.find(h.Name, string(h.Value))
	}
	s.findPayload(jsonscan.Unframe(m.Payload[:min(len(m.Payload), maxSearched)]))
	return join(text, s.found)
}

// findPayload looks for the strings of JSON. Of other formats it takes the text between
// separators and control characters, which fits XML, CSV and forms.
func (s *search) findPayload(payload []byte) {
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber()
	fields := []string{""} // the present one of each open object or array
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			break
		}
		text, isText := token.(string)
		switch {
		case token == json.Delim('{') || token == json.Delim('['):
			fields = append(fields, "")
		case token == json.Delim('}') || token == json.Delim(']'):
			fields = fields[:len(fields)-1]
		case !isText:
		case bytes.HasPrefix(bytes.TrimLeft(payload[d.InputOffset():], " \t\r\n"), []byte(":")):
			fields[len(fields)-1] = text
		case strings.HasPrefix(text, `{"`): // JSON in an envelope
			s.findPayload([]byte(text))
		case strings.Contains(s.text, strings.TrimSpace(text)):
			s.find(strings.Join(fields[max(0, len(fields)-3):], " "), text)
		}
	}
	separates := func(c rune) bool {
		return unicode.IsControl(c) || c == utf8.RuneError || strings.ContainsRune(`<>&=,;:|*"`, c)
	}
	field := ""
	for text := range strings.FieldsFuncSeq(string(payload[d.InputOffset():]), separates) {
		s.find(field, text)
		field = text
	}
}

// find notes each place at which the error has the value of a field. The name of a field may
// follow those of its parents, after a space.
func (s *search) find(field, value string) {
	value = strings.TrimSpace(value)
	if !strings.Contains(s.text, value) || !strings.ContainsFunc(value, unicode.IsLetter) || isKnownWord(value) || s.tried[[2]string{field, value}] {
		return
	}
	s.tried[[2]string{field, value}] = true
	for at := 0; s.matches < maxMatches; {
		n := strings.Index(s.text[at:], value)
		if n < 0 {
			return
		}
		part := plain.Span{Begin: at + n, End: at + n + len(value)}
		at = part.End
		if !s.standsAlone(part) || s.isCovered(part) {
			continue
		}
		s.matches++
		if s.isData(strings.ToLower(field), part) {
			s.found = append(s.found, part)
		}
	}
}

// isCovered reports whether a part of the error is already known as a value.
func (s *search) isCovered(part plain.Span) bool {
	covers := func(other plain.Span) bool { return other.Begin <= part.Begin && part.End <= other.End }
	return slices.ContainsFunc(s.shaped, covers) || slices.ContainsFunc(s.found, covers)
}

// standsAlone reports whether a part of the error is neither within a word nor within a place in the code.
func (s *search) standsAlone(part plain.Span) bool {
	before, after := around(s.text, part.Begin, part.End-part.Begin)
	if spaced(before) || spaced(after) {
		return false
	}
	end, _ := tokenEnd(s.text, part.Begin)
	return !beginsPlace(s.text[end:]) && !strings.HasSuffix(s.text[:end], ".go")
}

// isData reports whether a part of the error comes from the field that has the same text. That
// can be chance: the words "load invoice" don't come from {"object": "invoice"}.
func (s *search) isData(field string, part plain.Span) bool {
	before, value, after := s.text[:part.Begin], s.text[part.Begin:part.End], s.text[part.End:]
	stepAt, by := s.stepOf(part.Begin)
	label := strings.ToLower(lastWord(before))
	switch {
	case by == programmer && len(label) > 2 && !isFiller(label) && strings.Contains(field, label): // "user ann" for {"user_name": "ann"}
		return !strings.HasPrefix(after, " ") || !strings.HasSuffix(before, ": ") || !isProse(value)
	case hasAnySuffix(field, "type", "kind", "object", "event", "action", "step"):
		return false
	case !isProse(value):
		return true
	case by != programmer: // SQL that was joined from strings makes a column of a value
		return hasAnySuffix(before, "Unknown column '", "no such column: ") || strings.HasPrefix(after, `" does not exist`)
	case len(value) < 3 || isFiller(value):
		return false
	case stepAt == part.Begin: // "unknown colour: teal", but not Yekbar's `message "7": ` before a whole error
		return after == "" && label != ""
	}
	return !strings.HasSuffix(before, " ") || isStepName(before[stepAt:])
}

// stepOf returns the beginning and the author of the step that has the byte i.
func (s *search) stepOf(i int) (begin int, by author) {
	r := reader{text: s.text}
	for at := 0; at < i; {
		part, _ := r.next(at)
		at = part.End
	}
	return min(r.stepAt, i), r.author
}

// isProse reports whether a value could be words of a programmer.
func isProse(value string) bool { return strings.Trim(value, "abcdefghijklmnopqrstuvwxyz _") == "" }
