package patience_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/patience"
)

func TestWhoIsNext(t *testing.T) {
	for name, test := range map[string]struct {
		since  time.Duration // since a caller has given up after 4 s
		waited []int         // in milliseconds
		want   int
	}{
		"the oldest with time left":    {0, []int{3900, 2000, 900, 10}, 2},
		"the newest, if none has time": {0, []int{3900, 3000, 2000}, 2},
		"a patient caller":             {0, []int{5100, 2000, 900}, 0},
		"the only caller":              {0, []int{3900}, 0},
		"the oldest, much later":       {time.Minute, []int{3900, 2000, 900}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var e patience.Estimate
			e.GaveUp(time.Now().Add(-4 * time.Second))
			<-time.After(test.since)

			arrivedAt := func(i int) time.Time { return time.Now().Add(-time.Duration(test.waited[i]) * time.Millisecond) }
			if got := e.Next(len(test.waited), arrivedAt); got != test.want {
				t.Errorf("%s: caller %d is next, want %d", name, got, test.want)
			}
		})
	}
}

func TestCallersDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e patience.Estimate
		for _, waited := range []time.Duration{4 * time.Second, time.Second, 2 * time.Second} {
			e.GaveUp(time.Now().Add(-waited))
		}

		waited := []time.Duration{3900 * time.Millisecond, 400 * time.Millisecond, 200 * time.Millisecond, 0}
		if got := e.Next(len(waited), func(i int) time.Time { return time.Now().Add(-waited[i]) }); got != 2 {
			t.Errorf("caller %d is next, want the oldest that is safe with each patience", got)
		}
	})
}
