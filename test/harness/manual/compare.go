package manual

import (
	"regexp"
	"strings"
)

// changing has the values that differ from run to run, each with the word that replaces it.
var changing = []struct {
	value *regexp.Regexp
	word  string
}{
	{regexp.MustCompile(`(\d{4}[-/]\d\d[-/]\d\d[ T])?\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?`), "TIME"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "ADDRESS"},
	{regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[0-9a-f]{12,}\b`), "ID"},
	{regexp.MustCompile(`\b(\d+(\.\d+)?(ns|µs|ms|s|m|h))+\b`), "DURATION"},
}

// lastingWords returns the words of a text, without the values that change.
func lastingWords(text string) string {
	for _, c := range changing {
		text = c.value.ReplaceAllString(text, c.word)
	}
	return strings.Join(strings.Fields(text), " ")
}

// matches reports whether a page that shows one text tells the truth about the printed text.
func matches(printed, shown string) bool {
	pattern := ""
	for word := range strings.FieldsSeq(lastingWords(shown)) {
		if word == "..." {
			pattern += `(\S+ )*` // whole words, so that "dead=1 ..." doesn't match dead=10
		} else {
			pattern += strings.ReplaceAll(regexp.QuoteMeta(word), `\.\.\.`, ".*") + " "
		}
	}

	// Like the pattern, the text gets a space after each word.
	text := strings.TrimLeft(lastingWords(printed)+" ", " ")
	return regexp.MustCompile("^" + pattern + "$").MatchString(text)
}

// hasExcerpt reports whether each line of the excerpt is part of the output, in the same order.
func hasExcerpt(output, excerpt string) bool {
	return matches(output, "... "+strings.ReplaceAll(excerpt, "\n", " ... ")+" ...")
}
