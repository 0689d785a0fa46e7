package messageids

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

const (
	// MaxKey is the length in bytes up to which an identity is stored as it is.
	MaxKey = 512
	// HashPrefix begins the message_id of a longer identity, which is a hash.
	HashPrefix = "sha256:"
)

// Key returns the message_id of a claim: see yekbar.Message.Identity. It doesn't check
// its arguments.
func Key(scope, source, id string) string {
	s := id
	if source != "" || strings.ContainsAny(id, " |") || strings.HasPrefix(id, HashPrefix) {
		s = source + " " + id
	}
	if scope != "" {
		s = scope + "|" + s
	}
	if len(s) > MaxKey {
		sum := sha256.Sum256([]byte(s))
		s = HashPrefix + hex.EncodeToString(sum[:])
	}
	return s
}

// EntityKey returns the name under which an entity is stored. One that is too long for its
// column becomes its beginning, for people, and a hash.
func EntityKey(name string) string {
	const longest, kept = 255, 160
	if len(name) <= longest {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return strings.ToValidUTF8(name[:kept], "") + " " + HashPrefix + hex.EncodeToString(sum[:])
}
