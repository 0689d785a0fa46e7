package plain

import (
	"regexp"
	"strings"
)

// requestURL matches the URL that an error of net/http quotes, as in
// Post "https://ada:***@pay.example/charges?key=…": EOF. Its groups are the method with the scheme,
// and the host.
var requestURL = regexp.MustCompile(`\b((?:Get|Head|Post|Put|Patch|Delete|Options) "https?://)(?:[^"/?#]*@)?([^"/?#]+)(?:[^"\\]|\\.)*"`)

// withoutRequestURLs leaves only the host of each such URL, because its user, path and query may
// have a token. It reads the text, since a handler may have wrapped the *url.Error with %v.
func withoutRequestURLs(text string) string {
	if !strings.Contains(text, ` "http`) {
		return text // most errors need no slow search
	}
	return requestURL.ReplaceAllString(text, `$1$2"`)
}
