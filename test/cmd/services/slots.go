package main

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"
)

// slotTimes says how long each top-level test and its subtests have held slots. There are only
// two slots, so these tests can make a stage slow while the processor is idle.
type slotTimes map[string]time.Duration

// slotHoldersShown is how many tests the report names.
const slotHoldersShown = 5

func (s slotTimes) add(id testID, held time.Duration) {
	topLevel, _, _ := strings.Cut(id.Test, "/")
	s[path.Base(id.Package)+" "+topLevel] += held
}

// report returns lines with the total time, and with the tests that have held slots longest.
// It is empty if no test has held one.
func (s slotTimes) report() string {
	if len(s) == 0 {
		return ""
	}

	var total time.Duration
	for _, held := range s {
		total += held
	}
	longestFirst := slices.SortedFunc(maps.Keys(s), func(a, b string) int {
		return cmp.Or(cmp.Compare(s[b], s[a]), cmp.Compare(a, b))
	})

	text := fmt.Sprintf("Slots: held for %.0f s in all, longest by\n", total.Seconds())
	for _, test := range longestFirst[:min(len(s), slotHoldersShown)] {
		text += fmt.Sprintf("    %4.0f s  %s\n", s[test].Seconds(), test)
	}
	return text
}
