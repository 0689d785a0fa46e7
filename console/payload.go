package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"html/template"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

const (
	mostShown = 64 << 10 // bytes of a payload
	mostDepth = 24       // JSON below this depth counts as one value
)

const hiddenValue = `<span class="hidden">••••••</span>`

// A content is a payload or an answer, as one user may see it.
type content struct {
	Size int
	JSON bool
	Text template.HTML // "": it is hidden, or empty
	Cut  bool
}

// newContent hides everything but the structure of JSON and the fields, unless shown is set.
func newContent(data []byte, shown bool, fields []string) content {
	c := content{Size: len(data), JSON: json.Valid(data)}
	w := &limited{}
	switch {
	case c.JSON:
		w.json(bytes.TrimSpace(data), "", 0, shown, fields)
	case !shown:
	case utf8.Valid(data) && !bytes.Contains(data, []byte{0}):
		w.text(string(data))
	default:
		w.text(hex.Dump(data[:min(len(data), mostShown)]))
	}
	c.Text = template.HTML(w.html.String())
	c.Cut = w.cut
	return c
}

// A limited writes HTML until its text has mostShown bytes.
type limited struct {
	html strings.Builder
	size int
	cut  bool
}

func (w *limited) text(s string) {
	if room := mostShown - w.size; len(s) > room {
		for room > 0 && !utf8.RuneStart(s[room]) {
			room--
		}
		s = s[:room]
		w.cut = true
		w.size = mostShown - room
	}
	w.size += len(s)
	w.html.WriteString(template.HTMLEscapeString(visible(s)))
}

// json indents a valid value. It copies strings and numbers byte for byte, so that no
// number is rounded. parents are the names above the value, each followed by a dot.
func (w *limited) json(value []byte, parents string, depth int, shown bool, fields []string) {
	isObject := value[0] == '{'
	isArray := value[0] == '['
	isNested := (isObject || isArray) && depth < mostDepth
	if !isNested {
		if shown {
			w.text(string(value))
		} else {
			w.html.WriteString(hiddenValue)
		}
		return
	}

	// beginItem begins the line of a member or an element. It returns false if the text is full.
	newLine := "\n" + strings.Repeat("  ", depth)
	separator := ""
	beginItem := func() bool {
		w.text(separator + newLine + "  ")
		separator = ","
		return !w.cut
	}

	if isObject {
		w.text("{")
		for key, member := range jsonscan.Members(value) {
			if !beginItem() {
				return
			}
			w.text(strconv.Quote(key) + ": ")

			// A field that may be shown is shown with everything below it.
			path := parents + key
			w.json(member, path+".", depth+1, shown || slices.Contains(fields, path), fields)
		}
	} else {
		w.text("[")
		for element := range jsonscan.Elements(value) {
			if !beginItem() {
				return
			}
			w.json(element, parents, depth+1, shown, fields)
		}
	}

	// The closing bracket gets a line of its own, unless there was no item.
	if separator != "" {
		w.text(newLine)
	}
	w.text(string(value[len(value)-1:]))
}

// editable reports whether a browser sends a payload back from a text area as it was.
func editable(payload []byte) bool {
	return len(payload) <= mostShown && visible(string(payload)) == string(payload)
}
