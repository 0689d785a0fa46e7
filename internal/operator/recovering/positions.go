package recovering

import (
	"strings"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/offsets"
)

// zeroLike returns the lowest position that has the form of a numeric position, such as "0-0".
func zeroLike(position string) string {
	return "0" + strings.Repeat("-0", strings.Count(position, "-"))
}

// isAhead reports whether position a is after position b. It refuses a if b is numeric, and a has
// another form. If b is not numeric it returns false, because only the broker could compare them.
func isAhead(a, b string) (bool, error) {
	if !offsets.IsNumeric(b) {
		return false, nil
	}
	if !offsets.IsNumeric(a) || strings.Count(a, "-") != strings.Count(b, "-") {
		return false, operate.Refused("%q is not a position: this broker's positions look like %s", a, b)
	}
	return offsets.IsBefore(b, a), nil
}

// isUnsaved reports whether a broker's position is after the saved position, which may be "".
func isUnsaved(position, saved string) bool {
	if !offsets.IsNumeric(position) {
		return false
	}
	return !offsets.IsNumeric(saved) || offsets.IsBefore(saved, position)
}

// anyBefore reports whether a target is before the saved position of its partition, or has no
// saved position to compare with.
func anyBefore(to, saved map[string]string) bool {
	for partition, target := range to {
		if saved[partition] == target {
			continue
		}
		if saved[partition] == "" {
			return true
		}
		if ahead, err := isAhead(saved[partition], target); ahead || err != nil {
			return true
		}
	}
	return false
}
