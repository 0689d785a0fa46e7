package ordering

import (
	"strconv"
	"testing"
	"time"
)

func TestAMessageIsLateAfterANewerOneOfItsKey(t *testing.T) {
	times := NewKeyTimes()
	for i, m := range []struct {
		key    string
		second int64
		late   bool
	}{
		{key: "A", second: 3},
		{key: "A", second: 3},
		{key: "B", second: 1},
		{key: "A", second: 1, late: true},
		{key: "A", second: 2, late: true},
		{key: "A", second: 4},
	} {
		if late := times.Add(m.key, time.Unix(m.second, 0)); late != m.late {
			t.Errorf("message %d is late: %v, want %v", i, late, m.late)
		}
	}
}

func TestKeyTimesDoNotGrowWithoutEnd(t *testing.T) {
	times := NewKeyTimes()
	for i := range maxKeyTimes + 1 {
		times.Add(strconv.Itoa(i), time.Unix(1, 0))
	}
	if n := len(times.newest); n > maxKeyTimes {
		t.Errorf("%d keys are kept, want at most %d", n, maxKeyTimes)
	}
}
