package plain

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A Stamp says when an error happened, and what is known about it. It is stored at the end of the error's text:
//
//	no customer Ann [2026-12-31T09:14:32.000Z, data 3-0, release "v1.4.0"]
//	... [2026-12-31T09:14:33.000Z, kind database, code 23505, place shop.add (shop.go:7)]
//
// A column would lose track of the errors, because earlier releases add, drop and copy them.
type Stamp struct {
	At      time.Time // by the clock of the process that failed; zero: the text has no stamp
	Release string    // "": unknown
	// Data has the parts of the text that come from the message, in their order. They are
	// stored as distances from the text's end, so that a reader may cut off a prefix first.
	Data []Span
	// Kind, Code and Place are the facts of package errorkind. They have no comma and no bracket.
	Kind, Code, Place string
}

// A Span is the part text[Begin:End] of a text.
type Span struct{ Begin, End int }

const (
	stampTime = "2006-01-02T15:04:05.000Z"
	// MaxPlace is the greatest length of Stamp.Place.
	MaxPlace = 300
	// maxStamp has room for maxSpans, the facts, and a release of maxRelease bytes that are all escaped.
	maxStamp   = 1<<10 + MaxPlace
	maxSpans   = 32
	maxRelease = 128
)

// CutForStamp is Cut for the text of an error that gets a stamp. It keeps only the host of a
// request's URL.
func CutForStamp(s string) string {
	return shorten(withoutRequestURLs(s), MaxText-maxStamp, replaceInvalid)
}

// On returns a result of CutForStamp with the stamp at its end.
func (s Stamp) On(text string) string {
	b := s.At.UTC().AppendFormat([]byte(text+" ["), stampTime)
	for i, part := range s.Data[:min(len(s.Data), maxSpans)] {
		if i == 0 {
			b = append(b, ", data"...)
		}
		if i == maxSpans-1 {
			part.End = s.Data[len(s.Data)-1].End
		}
		b = fmt.Appendf(b, " %d-%d", len(text)-part.Begin, len(text)-part.End)
	}
	for _, fact := range [][2]string{{"kind", s.Kind}, {"code", s.Code}, {"place", s.Place}} {
		if fact[1] != "" {
			b = fmt.Appendf(b, ", %s %s", fact[0], fact[1])
		}
	}
	if s.Release != "" {
		quoted := strconv.Quote(s.Release[:min(len(s.Release), maxRelease)])
		b = append(b, ", release "+strings.ReplaceAll(quoted, "[", `\x5b`)...) // the last [ begins the stamp
	}
	return string(b) + "]"
}

// Unstamp separates a stored error from its stamp. It returns a text without a stamp unchanged.
func Unstamp(stored string) (text string, s Stamp) {
	body, ok := strings.CutSuffix(stored, "]")
	if !ok {
		return stored, Stamp{}
	}
	begin := strings.LastIndexByte(body, '[')
	if begin < 1 || body[begin-1] != ' ' || len(body)-begin <= len(stampTime) {
		return stored, Stamp{}
	}
	text, body = body[:begin-1], body[begin+1:]
	var err error
	if s.At, err = time.Parse(time.RFC3339, body[:len(stampTime)]); err != nil {
		return stored, Stamp{}
	}
	data, release, hasRelease := strings.Cut(body[len(stampTime):], ", release ")
	if hasRelease {
		s.Release, err = strconv.Unquote(release)
	}
	data, s.Place, _ = strings.Cut(data, ", place ")
	data, s.Code, _ = strings.Cut(data, ", code ")
	data, s.Kind, _ = strings.Cut(data, ", kind ")
	if data != "" {
		s.Data, ok = readSpans(strings.TrimPrefix(data, ", data "), len(text))
	}
	if err != nil || !ok {
		return stored, Stamp{}
	}
	return text, s
}

// readSpans reads the spans of a text of this length.
func readSpans(list string, length int) (all []Span, ok bool) {
	for pair := range strings.SplitSeq(list, " ") {
		first, second, _ := strings.Cut(pair, "-")
		begin, beginErr := strconv.Atoi(first)
		end, endErr := strconv.Atoi(second)
		if beginErr != nil || endErr != nil || end < 0 || begin <= end {
			return nil, false
		}
		if end < length {
			all = append(all, Span{max(0, length-begin), length - end})
		}
	}
	return all, true
}

// Unstamped returns only the text of Unstamp.
func Unstamped(stored string) string {
	text, _ := Unstamp(stored)
	return text
}
