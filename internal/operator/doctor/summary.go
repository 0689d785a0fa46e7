package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
)

// A storedError is the error of a handler, as an argument of a finding.
type storedError string

// String returns the error's cause.
func (s storedError) String() string { return errortext.Pattern(string(s)) }

// summarize returns the text of a finding with only the facts of each error in it.
func summarize(format string, args []any) string {
	const hidden = "…"

	args = slices.Clone(args)
	for i, arg := range args {
		switch arg := arg.(type) {
		case storedError:
			args[i] = cmp.Or(errorkind.Stored(string(arg)).String(), hidden)
		case error:
			args[i] = cmp.Or(errorkind.Of(arg).String(), hidden)
		}
	}
	return fmt.Sprintf(format, args...)
}
