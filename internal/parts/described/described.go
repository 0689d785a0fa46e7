// Package described removes the inner headers from a message; see the package headers.
package described

import (
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
)

// Strip returns m, or a copy without inner headers. Call it before a message is stored as it is,
// and before a stored one goes to a function of the user.
func Strip(m *yekbar.Message) *yekbar.Message {
	isInner := func(f yekbar.HeaderField) bool { return headers.IsInner(f.Name) }
	if !slices.ContainsFunc(m.Header, isInner) {
		return m
	}

	stripped := *m
	stripped.Header = slices.DeleteFunc(slices.Clone(m.Header), isInner)
	return &stripped
}
