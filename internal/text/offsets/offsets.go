// Package offsets compares the positions of messages in a broker. A position is a number, as in
// Kafka and JetStream, or numbers with "-" between them, as in Redis.
package offsets

import (
	"cmp"
	"slices"
	"strings"
)

// Compare returns a negative number if a is before b, 0 if they are equal, and else a positive one.
func Compare(a, b string) int {
	return slices.CompareFunc(strings.Split(a, "-"), strings.Split(b, "-"), compareNumbers)
}

func compareNumbers(a, b string) int {
	a = strings.TrimLeft(a, "0")
	b = strings.TrimLeft(b, "0")
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}
