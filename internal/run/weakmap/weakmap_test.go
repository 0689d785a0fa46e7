package weakmap

import (
	"runtime"
	"testing"
)

func TestAValueLivesAsLongAsItsObject(t *testing.T) {
	var m Map[int]
	kept := new([64]byte)
	*m.Of(kept) = 7

	const rounds, perRound = 10, 100
	for range rounds {
		for range perRound {
			if value := m.Of(new([64]byte)); *value != 0 {
				t.Fatalf("a new object has the value %d", *value)
			}
		}
		runtime.GC()
	}

	if len(m.values) > 3*perRound {
		t.Errorf("%d of %d values are left", len(m.values), rounds*perRound)
	}
	if got := *m.Of(kept); got != 7 {
		t.Errorf("the living object has the value %d, want 7", got)
	}
}

func TestOtherObjectsShareNothing(t *testing.T) {
	var m Map[int]
	for _, object := range []any{nil, 7, struct{ a []int }{}, (*int)(nil), new(struct{})} {
		if m.Of(object) == m.Of(object) { //nolint:staticcheck // each call must give another value
			t.Errorf("%#v has a lasting value", object)
		}
	}
}
