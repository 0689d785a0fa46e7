package webform

import (
	"html"
	"regexp"
	"slices"
	"strings"
)

var (
	verbatim   = regexp.MustCompile(`(?s)<code.*?</code>|<pre.*?</pre>|<textarea.*?</textarea>`)
	spokenText = regexp.MustCompile(`<[^>]* (?:aria-label|placeholder|data-other)="([^"]*)"[^>]*>`)
	tags       = regexp.MustCompile(`<[^>]*>`)
	shortToken = regexp.MustCompile(`^[0-9a-f]{6}$`) // of a cause; it is random, and may have no digit
	latinWords = regexp.MustCompile(`\w+(?:-\w+)*`)
)

// commonNames are written in Latin letters in every language.
const commonNames = "Yekbar English UTC JSON HTTP SMTP TLS CloudEvents idempotency key"

// Latin returns the words in Latin letters that a person sees or hears on a page. It leaves out
// code, payloads, words with digits, and the words of data.
func Latin(page, data string) (left []string) {
	page = verbatim.ReplaceAllString(page, " ")
	page = spokenText.ReplaceAllString(page, " $1 ")
	text := html.UnescapeString(tags.ReplaceAllString(page, " "))

	allowed := strings.Fields(commonNames + " " + data)
	for _, word := range latinWords.FindAllString(text, -1) {
		isID := strings.ContainsAny(word, "0123456789") || shortToken.MatchString(word)
		if !isID && !slices.Contains(allowed, word) && !slices.Contains(left, word) {
			left = append(left, word)
		}
	}
	return left
}
