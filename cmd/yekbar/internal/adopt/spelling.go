package adopt

import (
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"
)

// fold removes the differences that people don't mean: case, the width and composition of
// letters, the kind and number of spaces, and a period at the end.
func fold(s string) string {
	return strings.TrimSuffix(strings.Join(strings.Fields(strings.ToLower(norm.NFKC.String(s))), " "), ".")
}

func sameWord(a, b string) bool { return a == b || fold(a) == fold(b) }

var betweenWords = strings.NewReplacer("_", "", "-", "", " ", "")

// plain returns a column's name so that MessageId, message_id and Message ID are equal.
func plain(column string) string { return betweenWords.Replace(fold(column)) }

// sameName reports whether two names mean one column. MongoDB's _id is not id.
func sameName(a, b string) bool {
	return plain(a) == plain(b) && strings.HasPrefix(a, "_") == strings.HasPrefix(b, "_")
}

// truths are the ways in which databases write true and false.
var truths = [][]string{
	{"true", "t", "yes", "y", "1", "\x01"},
	{"false", "f", "no", "n", "0", "\x00"},
}

// sameStatus reports whether a value of --done-column means what --done-value says.
func sameStatus(value, done string) bool {
	if value == done {
		return true
	}
	value, done = fold(value), fold(done)
	if value == done {
		return true
	}
	isLetter := func(s string) bool { return len(s) == 1 && s >= "a" }
	if isLetter(value) && isLetter(done) { // F and N may be Finished and New
		return false
	}
	return slices.ContainsFunc(truths, func(words []string) bool { return slices.Contains(words, value) && slices.Contains(words, done) })
}
