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
	// punctuated matches digits with something between them. formatted matches those that
	// a spreadsheet may have made of a whole number, such as 1001.0 and 1,001.
	punctuated = regexp.MustCompile(`^\d+(?:[.,'’ \x{a0}\x{202f}]\d+)+$`)
	formatted  = regexp.MustCompile(`^(?:(\d+)[.,]00?|([1-9]\d{0,2}(?:[.,'’ \x{a0}\x{202f}]\d{3})+)(?:[.,]00)?)$`)
)

// idForms has what all IDs of a file show together. One alone doesn't show whether 12.0 is
// a version, or a number that went through a spreadsheet.
type idForms struct {
	formatted   string // the first ID that looks like a formatted number
	punctuation bool   // another ID, such as 12.1, shows that punctuation belongs to the IDs
	zeros       int    // in all long numbers, after the digits that a spreadsheet keeps
	longIsExact bool   // a long number has another digit there
}

func (f *idForms) add(id string) {
	digits, ok := unformatted(id)
	switch {
	case ok && f.formatted == "":
		f.formatted = id
	case !ok && punctuated.MatchString(id):
		f.punctuation = true
	}
	if lost := pastExact(digits); strings.Trim(lost, "0") == "" {
		f.zeros += len(lost)
	} else {
		f.longIsExact = true
	}
}

// unformatted returns the digits of a formatted number, and any other ID as it is.
func unformatted(id string) (_ string, changed bool) {
	m := formatted.FindStringSubmatch(id)
	if m == nil {
		return id, false
	}
	return strings.Join(strings.FieldsFunc(m[1]+m[2], func(c rune) bool { return c < '0' || c > '9' }), ""), true
}

// pastExact returns the digits of a number that a spreadsheet doesn't keep.
func pastExact(id string) string {
	if len(id) <= exactDigits || !isDigits(id) {
		return ""
	}
	return id[exactDigits:]
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

func (t *Table) unformats() bool { return !t.AsIs && t.ids.formatted != "" && !t.ids.punctuation }

func (t *Table) noteIDs() {
	if t.unformats() {
		digits, _ := unformatted(t.ids.formatted)
		t.note("IDs such as %.100q are read as %.100q; --as-is prevents that", t.ids.formatted, digits)
	}
}

// messageID returns the ID that a row's message has. If an export or a spreadsheet has
// damaged it, unfit says how. A claim with such an ID would never be found.
func (t *Table) messageID(written string) (id, unfit string) {
	id = written
	if t.unformats() {
		id, _ = unformatted(id)
	}
	// Three zeros are no coincidence. 1001.0 was a floating-point number.
	rounded := pastExact(id) != "" && ((t.ids.zeros >= 3 && !t.ids.longIsExact) || strings.HasSuffix(written, ".0"))
	switch {
	case t.AsIs:
	case strings.Trim(id, "\ufeff\u200b") != id || (strings.TrimSpace(id) != id && strings.TrimSpace(id) != ""):
		unfit = "the ID begins or ends with white space, unlike the message's ID: import a view that trims it"
	case rounded || scientific.MatchString(id):
		unfit = "a spreadsheet has shortened the ID: export the table again, and don't open the file in a spreadsheet. If the ID is right, add --as-is"
	case t.Loaded && errorCell.MatchString(id):
		unfit = "a spreadsheet has replaced the ID with an error: export the table again. If the ID is right, add --as-is"
	case strings.HasPrefix(id, "{") && json.Valid([]byte(id)):
		unfit = "the ID is a JSON object: export it as text"
	}
	if t.IDCase == "lower" {
		id = strings.ToLower(id)
	}
	return id, unfit
}
