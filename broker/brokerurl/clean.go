package brokerurl

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// hiddenText stands in texts where a secret was.
const hiddenText = "xxxxx"

// Hide adds a secret that Clean replaces. If it is equal to the user's name, it
// is ignored: the name is public, and without it error texts would be hard to
// understand.
func (u *URL) Hide(secret string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.hide(secret)
}

// hide adds secrets, each also as it is escaped in URLs.
func (u *URL) hide(secrets ...string) {
	for _, s := range secrets {
		for _, form := range []string{s, url.QueryEscape(s), url.PathEscape(s)} {
			if form != "" && (u.userIsSecret || form != u.user) && !slices.Contains(u.secrets, form) {
				u.secrets = append(u.secrets, form)
			}
		}
	}
	// Replace long ones first, because they may contain a shorter one.
	slices.SortStableFunc(u.secrets, func(a, b string) int { return len(b) - len(a) })
}

// Clean returns an error whose text has no secrets. It wraps err, for errors.Is
// and errors.As. If options of [URL.TLS] may repair the error, the text names
// them. A nil URL returns err.
func (u *URL) Clean(err error) error {
	if err == nil || u == nil {
		return err
	}
	text := err.Error()
	if advice := u.tlsAdvice(err); !strings.Contains(text, advice) { // err may have been cleaned before
		text += advice
	}
	u.mu.Lock()
	for _, secret := range u.secrets {
		text = u.cover(text, secret)
	}
	u.mu.Unlock()
	if text == err.Error() {
		return err
	}
	return plain.Reworded(text, err)
}

var (
	// ordinaryWord matches words that occur in many sentences, such as test or
	// password.
	ordinaryWord = regexp.MustCompile(`^[A-Za-z]?[a-z]{0,11}$`)
	// publicSetting matches a text after which the name of a server or database
	// follows.
	publicSetting = regexp.MustCompile(`(?i)\b(user|username|database|dbname|db|host|port|server)=$`)
)

// cover replaces a secret in a text.
//
// If the secret is an ordinary word, or is also a part of the URL's name, cover
// replaces it only where URLs and settings have passwords: after ":" or "=", or
// before "@". In other places the word has its usual meaning. To replace it
// there would make the text hard to understand, and would even reveal that the
// word is the secret.
func (u *URL) cover(text, secret string) string {
	if !ordinaryWord.MatchString(secret) && !strings.Contains(u.Name(), secret) {
		return strings.ReplaceAll(text, secret, hiddenText)
	}
	isPort := func(before string) bool {
		return slices.ContainsFunc(u.hosts, func(h string) bool {
			host, _, ok := strings.Cut(h, ":"+secret)
			return ok && strings.HasSuffix(before, host+":")
		})
	}
	var b strings.Builder
	for {
		before, after, ok := strings.Cut(text, secret)
		b.WriteString(before)
		if !ok {
			return b.String()
		}
		setting := strings.HasSuffix(before, "=") && !publicSetting.MatchString(before)
		if setting || strings.HasPrefix(after, "@") || (strings.HasSuffix(before, ":") && !isPort(before)) {
			b.WriteString(hiddenText)
		} else {
			b.WriteString(secret)
		}
		text = after
	}
}

var (
	passwordInURL = regexp.MustCompile(`(://[^\s:@]*):\S*@`)
	tokenInURL    = regexp.MustCompile(`((?:nats|tls)://)[^\s:/@]+@`)
)

// Mask replaces the passwords and NATS tokens of all URLs in a text. It doesn't
// need a parsed URL.
func Mask(text string) string {
	text = passwordInURL.ReplaceAllStringFunc(text, func(s string) string {
		if strings.HasSuffix(s, "://USER:PASSWORD@") {
			return s // this is help text
		}
		return passwordInURL.ReplaceAllString(s, "${1}:"+hiddenText+"@")
	})
	return tokenInURL.ReplaceAllString(text, "${1}"+hiddenText+"@")
}
