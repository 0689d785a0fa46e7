package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// An occasion is something that a check needs, and that only some seeds reach. Without a count,
// a change could end it unnoticed.

// occasions has for each one the number of seeds among which it must occur. About 20 of
// them reach it.
var occasions = map[string]uint64{
	"a consumer is renamed": 200,
}

// occurred needs the lock.
func (w *world) occurred(occasion string) { w.reached[occasion] = true }

// checkOccasions logs how many of n seeds have reached each occasion.
func checkOccasions(t *testing.T, n uint64, reached map[string]int) {
	var table strings.Builder
	for _, occasion := range slices.Sorted(maps.Keys(reached)) {
		fmt.Fprintf(&table, "\n%6d  %s", reached[occasion], occasion)
	}
	t.Logf("of %d seeds:%s", n, &table)
	if t.Failed() || *without != "" {
		return
	}
	for occasion, among := range occasions {
		if n >= among && reached[occasion] == 0 {
			t.Errorf("none of %d seeds has reached %q", n, occasion)
		}
	}
}
