package writeback

import (
	"strconv"
	"testing"
)

func TestAHabitBelongsToItsTypeAndEndsUnused(t *testing.T) {
	var h Habits
	h.Learn("placed", Need{Level: Raised})
	if got := h.Need("viewed"); got != (Need{}) {
		t.Errorf("another type needs %+v", got)
	}

	for i := range 2*maxUnused - 1 {
		needed := Usual
		if i == maxUnused-1 {
			needed = Raised
		}
		h.committed("placed", Raised, needed)
		if h.Need("placed").Level != Raised {
			t.Fatalf("the habit has ended after %d commits", i+1)
		}
	}
	h.committed("placed", Raised, Usual)
	if h.Need("placed").Level != Usual {
		t.Error("the habit stays although no message needs it")
	}
}

func TestHabitsAreBounded(t *testing.T) {
	var h Habits
	for i := range 3 * maxTypes {
		h.Learn(strconv.Itoa(i), Need{Level: Raised})
	}
	if len(h.byType) > maxTypes+1 || h.Need("one more").Level != Raised {
		t.Errorf("there are %d habits, and a further type needs %+v", len(h.byType), h.Need("one more"))
	}
}
