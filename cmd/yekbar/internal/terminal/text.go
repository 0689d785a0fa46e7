package terminal

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// columns is the width that text is wrapped to. Names and IDs are never broken, so
// that they can be copied.
const columns = 80

// WriteJSON writes a value as JSON on one line. It also escapes the characters that
// JSON allows but that could control a
func WriteJSON(w io.Writer, v any) error {
	e := json.NewEncoder(NewWriter(w))
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// Wrap makes s safe to print and breaks it into lines of 80 columns. The second and
// later lines are indented.
func Wrap(s string, indent int) string {
	return wrap(words.Safe(s), columns-indent, strings.Repeat(" ", indent))
}

// wrap breaks s at spaces into lines of the given width. The second and later lines
// begin with indent, which doesn't count.
func wrap(s string, width int, indent string) string {
	var b strings.Builder
	line := 0
	for i, word := range strings.Fields(s) {
		n := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case line+1+n > width:
			b.WriteString("\n" + indent)
			line = 0
		default:
			b.WriteString(" ")
			line++
		}
		b.WriteString(word)
		line += n
	}
	return b.String()
}

func messages[N int | int64](n N) string { return words.Plural(n, "message", "messages") }

// ago returns a time with its age.
func ago(now time.Time, t operate.Time) string {
	return fmt.Sprintf("%s (%s ago)", words.Time(t.Time), words.Age(now, t.Time))
}

// due says when a message is due.
func due(now time.Time, t operate.Time) string {
	if !t.After(now) {
		return "due now"
	}
	return "due in " + words.Duration(t.Sub(now))
}

// andKey returns the end of a list's line that names an ordering key, or "".
func andKey(key string) string {
	if key == "" {
		return ""
	}
	return ", ordering key " + words.Safe(key)
}

// afterPosition returns the end of the line that says that a page is empty.
func afterPosition(after int64) string {
	if after == 0 {
		return ""
	}
	return fmt.Sprintf(" after position %d", after)
}
