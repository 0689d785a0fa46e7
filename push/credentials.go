package push

import (
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// An item often comes from an HTTP request. Its headers then have the credentials of the sender and
// of each proxy on the way. Only their names tell them from the headers of the message.
var (
	// secretName matches the end of a name. X-Api-Key-Id and X-Signature-Timestamp are no secrets.
	secretName = endsWith(
		// Passwords and keys.
		`authori[sz]ation`, `authentication`, `auth`, `cookie`, `passw(or)?d`, `passphrase`, `secret`, `credentials?`,
		`(api|access|auth|app|secret|private|shared|security|subscription|functions|sas|hook|verification|signing)-?key`,
		`verif-hash`, `origin-verify`, `hottok`,
		// Signatures. Some are valid for ever, and for any ID.
		`(signature|-sig|hmac)(-?(v?\d+|sha\d+|ed25519))?`,
		// The proofs of identity that proxies add.
		`jwt`, `assertion`, `oidc-data`, `client-principal`,
		// Copies of a URL, whose path or query may have a token.
		`^referer`, `(original|forwarded|request|rewrite|replaced|unencoded)-(uri|url|path|query|args)`,
	)

	// harmlessToken matches the tokens that name a message or a place in a list, and prove nothing.
	harmlessToken = endsWith(
		`(idempoten[a-z]+|dedup[a-z]*|client|request|message|event|delivery|transaction|correlation|trace|sequence|sync|page|continuation)-?token`,
	)
)

func endsWith(endings ...string) *regexp.Regexp {
	return regexp.MustCompile(`(` + strings.Join(endings, "|") + `)$`)
}

// isCredential reports whether senders or proxies use a header of this name to authenticate.
func isCredential(name string) bool {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
	switch {
	case strings.HasPrefix(name, "ce-"):
		return false // an attribute of the event itself
	case strings.HasSuffix(name, "token"):
		return !harmlessToken.MatchString(name)
	}
	return secretName.MatchString(name)
}

// markCredentials adds the names of such headers to m.Credentials.
func markCredentials(m *yekbar.Message) {
	for _, f := range m.Header {
		if isCredential(f.Name) && !slices.Contains(m.Credentials, f.Name) {
			m.Credentials = append(m.Credentials, f.Name)
		}
	}
}
