package console

import (
	"fmt"
	"html/template"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A language writes texts, numbers and durations. English texts stand in the code and the
// templates, and are the keys of the translations.
type language struct {
	Tag, Direction string
	texts          func() map[string]string
	phrases        func() []phrase // see phrases.go
	digits         *strings.Replacer
}

var languages = map[string]language{
	"en": {"en", "ltr", func() map[string]string { return nil }, func() []phrase { return nil }, strings.NewReplacer()},
	"fa": {"fa", "rtl", sync.OnceValue(readPersian), sync.OnceValue(readPersianPhrases), strings.NewReplacer(
		"0", "۰", "1", "۱", "2", "۲", "3", "۳", "4", "۴", "5", "۵", "6", "۶", "7", "۷", "8", "۸", "9", "۹", ",", "٬", ".", "٫", "%", "٪")},
}

func readPersian() map[string]string { return readTranslations("persian.txt") }

func readPersianPhrases() []phrase { return readPhrases("persian_phrases.txt") }

// readTranslations reads a file that has each English text, its translation on the next line, and
// an empty line. An entry that begins with # is a comment.
func readTranslations(name string) map[string]string {
	texts := map[string]string{}
	for entry := range strings.SplitSeq(strings.TrimSpace(readFile(files, name)), "\n\n") {
		if english, translation, _ := strings.Cut(entry, "\n"); !strings.HasPrefix(english, "#") {
			texts[english] = translation
		}
	}
	return texts
}

// accepted returns the first language in an Accept-Language header that the console has.
// Browsers send the preferred one first.
func accepted(header string) string {
	for tag := range strings.SplitSeq(strings.ToLower(header), ",") {
		tag, _, _ = strings.Cut(strings.TrimSpace(tag), ";")
		tag, _, _ = strings.Cut(tag, "-")
		if languages[tag].Tag != "" {
			return tag
		}
	}
	return "en"
}

// tr marks a text that is translated later, so that the test of the translations finds it.
func tr(text string) string { return text }

// s translates a text without markup. Its arguments replace {0}, {1} and so on. A text
// "singular|plural" goes with the first number among them.
func (l language) s(text string, args ...any) string {
	return l.fill(text, args, func(s string) string { return s }, func(arg any) string { return words.Safe(fmt.Sprint(arg)) })
}

// t is s for HTML. It escapes arguments, unless they are HTML, and keeps their direction
// from changing that of the sentence.
func (l language) t(text string, args ...any) template.HTML {
	return template.HTML(l.fill(text, args, template.HTMLEscapeString, func(arg any) string {
		if h, ok := arg.(template.HTML); ok {
			return string(h)
		}
		return string(element("bdi", fmt.Sprint(arg)))
	}))
}

var placeholder = regexp.MustCompile(`\{\d\}`)

func (l language) fill(text string, args []any, literal func(string) string, value func(any) string) string {
	if translated, ok := l.texts()[text]; ok {
		text = translated
	}
	one, many, hasForms := strings.Cut(text, "|")
	for _, arg := range args {
		if n, ok := asCount(arg); ok && hasForms {
			text = many
			if n == (count{N: 1}) {
				text = one
			}
			break
		}
	}
	return placeholder.ReplaceAllStringFunc(literal(text), func(p string) string {
		arg := args[p[1]-'0']
		if _, ok := asCount(arg); ok {
			return l.num(arg)
		}
		return value(arg)
	})
}

// A count is a number at which counting may have stopped.
type count struct {
	N    int64
	More bool
}

func (c count) plus(n int64, more bool) count { return count{c.N + n, c.More || more} }

func asCount(arg any) (count, bool) {
	switch n := arg.(type) {
	case int:
		return count{N: int64(n)}, true
	case int64:
		return count{N: n}, true
	case count:
		return n, true
	}
	return count{}, false
}

// num writes an int, an int64 or a count. It rounds a float64 to what matters in a rate.
func (l language) num(arg any) string {
	n, _ := asCount(arg)
	if rate, ok := arg.(float64); ok {
		if rate > 0 && rate < 9.95 {
			return l.digits.Replace(strings.TrimSuffix(strconv.FormatFloat(max(rate, 0.1), 'f', 1, 64), ".0"))
		}
		n.N = int64(rate + 0.5)
	}
	text := strconv.FormatInt(n.N, 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	if n.More {
		text += "+"
	}
	return l.digits.Replace(text)
}

// duration writes a duration in one unit.
func (l language) duration(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 10*time.Second:
		return l.s("{0} s", l.num(d.Seconds()))
	case d < time.Minute:
		return l.s("{0} s", int(d/time.Second))
	case d < time.Hour:
		return l.s("{0} min", int(d/time.Minute))
	case d < 48*time.Hour:
		return l.s("{0} h", int(d/time.Hour))
	}
	return l.s("{0} days", int(d/(24*time.Hour)))
}
