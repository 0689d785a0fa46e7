// Package offsets compares the positions of messages in a broker. A position is a number, as in
// Kafka and JetStream, or numbers with "-" between them, as in Redis.
package offsets

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// IsNumeric reports whether a position is a number, or numbers with "-" between them. A broker's
// positions can also have entries that only say for which log a position is valid.
func IsNumeric(position string) bool {
	for part := range strings.SplitSeq(position, "-") {
		if _, err := strconv.ParseUint(part, 10, 64); err != nil {
			return false
		}
	}
	return true
}

// IsBefore reports whether position a is before position b. It returns false unless both are numeric.
func IsBefore(a, b string) bool {
	return IsNumeric(a) && IsNumeric(b) && Compare(a, b) < 0
}

// Compare returns a negative number if a is before b, 0 if they are equal, and else a positive one.
func Compare(a, b string) int {
	return slices.CompareFunc(strings.Split(a, "-"), strings.Split(b, "-"), compareNumbers)
}

func compareNumbers(a, b string) int {
	a = strings.TrimLeft(a, "0")
	b = strings.TrimLeft(b, "0")
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}
