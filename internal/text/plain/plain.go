// Package plain makes text from outside fit to be stored and logged: the errors of
// handlers, brokers and servers, and the IDs, topics and keys of messages. Such a text
// can have any length, and characters that steer a terminal.
package plain

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// MaxText is the length in bytes to which a text is cut. A message's ten errors then
	// fit into the smallest max_allowed_packet that the store accepts, even if JSON
	// needs six bytes for each of theirs.
	MaxText = 8 << 10
	// maxName is the length to which a name inside a text is cut. A stored message ID
	// is never longer.
	maxName = 512
)

// Cut returns s for storing: valid UTF-8 of at most MaxText bytes. It takes out the
// middle of a longer text and says so. The end stays, because an error's cause is there.
func Cut(s string) string { return shorten(s, MaxText, replaceInvalid) }

// CutAll returns Cut of each text.
func CutAll(texts []string) (cut []string) {
	for _, s := range texts {
		cut = append(cut, Cut(s))
	}
	return cut
}

// Line is Cut for logs. It also writes these characters as Go escapes: control
// characters, line breaks, marks that change the direction of text, and bytes that are
// not UTF-8.
func Line(s string) string { return shorten(s, MaxText, escape) }

// Quote is %q for an ID, a topic or a key that an error mentions. It keeps 512 bytes,
// which leaves room for the rest of the error.
func Quote(s string) string {
	return strconv.Quote(shorten(s, maxName, func(char string) string { return char }))
}

// Error returns err with the text that Line makes of it, and with only the host of a request's
// URL. errors.Is and errors.As still find err. If the text needs no change, or err is nil, Error
// returns err itself.
func Error(err error) error {
	if err == nil {
		return nil
	}
	whole := fmt.Sprint(err) // unlike err.Error(), it survives a nil pointer
	if line := Line(withoutRequestURLs(whole)); line != whole {
		return Reworded(line, err)
	}
	return err
}

// Reworded returns an error with another text than err. errors.Is and errors.As still find err.
func Reworded(text string, err error) error { return &rewordedError{text, err} }

type rewordedError struct {
	text string
	err  error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.err }

// A spelling returns what stands for char, which is one character or one invalid byte.
type spelling func(char string) string

func replaceInvalid(char string) string { return strings.ToValidUTF8(char, "\uFFFD") }

func escape(char string) string {
	r, _ := utf8.DecodeRuneInString(char)
	if (' ' <= r && r <= '~') || (utf8.ValidString(char) && !unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)) {
		return char
	}
	return strings.Trim(strconv.QuoteToASCII(char), `"`)
}

// shorten spells s in at most limit bytes. Its work depends on limit, not on s.
func shorten(s string, limit int, spell spelling) string {
	if all, whole := beginning(s, limit, spell); whole {
		return all
	}
	note := fmt.Sprintf(" [… cut from %d bytes to the limit of %d …] ", len(s), limit)
	head, _ := beginning(s, limit*3/4-len(note), spell)
	tail, _ := beginning(s[endingAt(s, limit/4, spell):], limit, spell)
	return head + note + tail
}

// beginning spells as much of s as fits into limit bytes.
func beginning(s string, limit int, spell spelling) (spelled string, whole bool) {
	var b strings.Builder
	b.Grow(min(len(s), limit))
	for s != "" {
		_, n := utf8.DecodeRuneInString(s)
		char := spell(s[:n])
		if b.Len()+len(char) > limit {
			break
		}
		b.WriteString(char)
		s = s[n:]
	}
	return b.String(), s == ""
}

// endingAt returns where the longest end of s begins that is spelled in limit bytes.
func endingAt(s string, limit int, spell spelling) int {
	for s != "" {
		_, n := utf8.DecodeLastRuneInString(s)
		limit -= len(spell(s[len(s)-n:]))
		if limit < 0 {
			break
		}
		s = s[:len(s)-n]
	}
	return len(s)
}
