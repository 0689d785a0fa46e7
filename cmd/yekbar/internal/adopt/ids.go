package adopt

import (
	"encoding/json"
	"regexp"
	"strings"
)

// exactDigits is how many digits of a number a spreadsheet keeps.
const exactDigits = 15

var (
	// scientific matches a long number as a spreadsheet shows it, after it has lost
	// most of its digits. 1e5 alone may be an ID in hex.
	scientific = regexp.MustCompile(`^\d(?:(?:[.,]\d+)?[Ee]\+|\.\d+E)\d+$`)
	errorCell  = regexp.MustCompile(`^(?:#{3,}|#N/A|#[A-Z/0]+[!?])$`)
)

// pastExact returns the digits of a number that a spreadsheet doesn't keep.
func pastExact(id string) string {
	if len(id) <= exactDigits || !isDigits(id) {
		return ""
	}
	return id[exactDigits:]
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

// damage says how an export or a spreadsheet has damaged an ID; "" if there is no sign of that.
// A claim with such an ID would never be found.
func (t *Table) damage(id string) string {
	// Three zeros are no coincidence.
	rounded := pastExact(id) != "" && t.ids.zeros >= 3 && !t.ids.longIsExact

	switch {
	case t.AsIs:
		return ""
	case isPadded(id):
		return "the ID begins or ends with white space, unlike the message's ID: remove it in the file, or import a view that trims it"
	case rounded || scientific.MatchString(id):
		return "a spreadsheet has shortened the ID: export the table again, and don't open the file in a spreadsheet. If the ID is right, add --as-is"
	case t.Loaded && errorCell.MatchString(id):
		return "a spreadsheet has replaced the ID with an error: export the table again. If the ID is right, add --as-is"
	case strings.HasPrefix(id, "{") && json.Valid([]byte(id)):
		return "the ID is a JSON object: export it as text"
	}
	return ""
}

// isPadded reports whether a text has white space or invisible characters around it.
func isPadded(text string) bool {
	trimmed := strings.TrimSpace(text)
	return strings.Trim(text, "\ufeff\u200b") != text || (trimmed != text && trimmed != "")
}
