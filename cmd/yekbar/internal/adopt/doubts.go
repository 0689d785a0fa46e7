package adopt

import (
	"fmt"
	"regexp"
	"strings"
)

// A claim with a wrong ID matches no message, so the message is applied again and nobody notices.
// This file therefore finds signs that a file has something else than plain IDs. Such a file is
// refused as a whole, because its other IDs are probably wrong too.

// wrongForms are forms that no ordinary ID has.
var wrongForms = []struct {
	form   *regexp.Regexp
	advice string
}{
	{regexp.MustCompile(`[,;|]\s*$`), "ends with a separator: remove it from each line"},
	{regexp.MustCompile("^[(\\[]?b?[\"'`“„‘«]"), "is in quotes, as in SQL or a program's source: remove the quotes and brackets"},
	{regexp.MustCompile(`^(?:[-*•]|\d+[.)])\s`), "begins with a list's bullet or number: remove it from each line"},
	{regexp.MustCompile(`[\t\n]|\s\|\s`), "has several columns or lines in it: name all columns, in the first line or with --columns"},
}

var (
	// secondColumn matches a separator in a line of a list. A bar alone is usual in IDs, so it
	// counts only before a time, as psql -At prints it.
	secondColumn = regexp.MustCompile(`[,;]|\|\d{4}-\d\d-\d\d \d\d:`)
	totals       = regexp.MustCompile(`(?i)^(?:(?:grand )?totals?|sum):?$`)

	// punctuated matches digits with something between them. formatted matches those that
	// a spreadsheet may have made of a whole number, such as 1001.0 and 1,001.
	punctuated = regexp.MustCompile(`^\d+(?:[.,'’ \x{a0}\x{202f}]\d+)+$`)
	formatted  = regexp.MustCompile(`^(?:\d+[.,]00?|[1-9]\d{0,2}(?:[.,'’ \x{a0}\x{202f}]\d{3})+(?:[.,]00)?)$`)
	ipAddress  = regexp.MustCompile(`^\d{1,3}(?:\.\d{1,3}){3}$`)
)

// An idSurvey has what the IDs of a file show together. One ID alone doesn't show whether 12.0 is
// a version, or a number that went through a spreadsheet.
type idSurvey struct {
	count       int
	first, last string
	spaced      int // IDs with a space inside
	separated   int // IDs that match secondColumn

	formatted   string // the first ID that looks like a formatted number
	punctuation bool   // another ID, such as 12.1, shows that punctuation belongs to the IDs

	zeros       int  // in all long numbers, after the digits that a spreadsheet keeps
	longIsExact bool // a long number has another digit there
}

// add returns an error if the ID alone makes the file doubtful.
func (s *idSurvey) add(id string) error {
	if id == "" {
		return nil
	}
	for _, wrong := range wrongForms {
		if wrong.form.MatchString(id) {
			return doubt(id, wrong.advice)
		}
	}

	s.count++
	s.last = id
	if s.count == 1 {
		s.first = id
	}
	if hasSpace(id) {
		s.spaced++
	}
	if secondColumn.MatchString(id) {
		s.separated++
	}

	switch {
	case !punctuated.MatchString(id):
	case !formatted.MatchString(id), ipAddress.MatchString(id):
		s.punctuation = true
	case s.formatted == "":
		s.formatted = id
	}

	if lost := pastExact(id); strings.Trim(lost, "0") == "" {
		s.zeros += len(lost)
	} else {
		s.longIsExact = true
	}
	return nil
}

// doubtOfNumbers returns an error if the IDs look like numbers that a spreadsheet has formatted.
func (s *idSurvey) doubtOfNumbers() error {
	if s.formatted == "" || s.punctuation {
		return nil
	}
	return doubt(s.formatted, "looks like a number that a spreadsheet has formatted: export the table again, and don't open the file in a spreadsheet")
}

// doubtOfLines returns an error if lines of a CSV file or a list look like something else than IDs.
func (s *idSurvey) doubtOfLines(isList bool) error {
	// A title or a footer has few lines. If more IDs have a space, spaces belong to the IDs.
	const mostRemarks = 3
	spacesAreRare := s.spaced <= mostRemarks && s.count > 2*s.spaced

	switch {
	case s.doubtOfNumbers() != nil: // 1,001 has a separator too, but this is the better advice
		return s.doubtOfNumbers()
	case isList && s.count > 0 && s.separated == s.count:
		return doubt(s.first, "has a separator, like all others: if the lines have several columns, name them all in --columns")
	case totals.MatchString(s.last):
		return doubt(s.last, "looks like a row of totals: delete that line")
	case spacesAreRare && hasSpace(s.first):
		return doubt(s.first, "looks like a title: delete that line")
	case spacesAreRare && hasSpace(s.last):
		return doubt(s.last, "looks like a remark below the rows: delete that line")
	}
	return nil
}

func hasSpace(id string) bool { return strings.Contains(strings.TrimSpace(id), " ") }

func doubt(id, advice string) error {
	return fmt.Errorf("the ID %.60q %s. If the messages have exactly this ID, add --as-is", id, advice)
}
