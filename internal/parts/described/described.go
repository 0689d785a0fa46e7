// Package described removes the inner headers that yekbar.Consumer.Describe adds to a message.
package described

import (
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
)

// Strip returns m, or a copy without inner headers. Call it for a message that comes from a
// sender, and for one that goes to a function of the user.
func Strip(m *yekbar.Message) *yekbar.Message {
	isInner := func(f yekbar.HeaderField) bool { return headers.IsInner(f.Name) }
	if !slices.ContainsFunc(m.Header, isInner) {
		return m
	}

	stripped := *m
	stripped.Header = slices.DeleteFunc(slices.Clone(m.Header), isInner)
	return &stripped
}
