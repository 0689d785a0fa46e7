package messageids

import "strings"

// These are parts of the text that says where a consumer reads IDs; see yekbar.IDFunc.String. The
// database stores that text, so they must not change.
const (
	InTransport = "the transport"
	InFunction  = "a function"
	OrElse      = " or "
)

// SamePlaces reports whether two such texts give the same ID to each message that has an ID under
// both. That is also true if one of them adds fallbacks at its end.
func SamePlaces(a, b string) bool {
	a += OrElse
	b += OrElse
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}
