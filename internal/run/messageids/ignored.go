package messageids

import "bytes"

// These texts begin the note that the claim of an ignored message has in place of a result. They
// are stored, so they must never change.
const (
	Ignored          = "yekbar: this message was ignored"
	IgnoredByConfig  = Ignored + " by Config.Ignore"
	IgnoredByHandler = Ignored + " by the handler"
)

// IsIgnored reports whether the result of a claim is such a note.
func IsIgnored(result []byte) bool { return bytes.HasPrefix(result, []byte(Ignored)) }

// Erased stands in the place of a result that yekbar erase has removed, so that a repeat needs no
// further query. It is stored, too.
const Erased = "yekbar: this result was erased"
