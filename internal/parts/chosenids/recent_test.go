package chosenids

import (
	"strconv"
	"testing"
)

func TestRecentKeepsTheLatestIDs(t *testing.T) {
	var r Recent[int]
	const all = 3*kept + 1
	for n := range all {
		r.First(HashOf(strconv.Itoa(n)), n)
	}

	if size := len(r.newer) + len(r.older); size > 2*kept {
		t.Errorf("it has %d IDs", size)
	}
	for _, n := range []int{all - 1, all - kept} {
		if got := r.First(HashOf(strconv.Itoa(n)), -1); got != n {
			t.Errorf("the first user of %d is %d", n, got)
		}
	}
}
