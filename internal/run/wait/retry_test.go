package wait

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetry(t *testing.T) {
	for name, c := range map[string]struct {
		limit, timeout time.Duration
		want           []int // the seconds at which try is called; its sixth call succeeds
	}{
		"no limit":     {0, time.Hour, []int{0, 1, 3, 7, 12, 17}},
		"limit":        {5 * time.Second, time.Hour, []int{0, 1, 3, 5}},
		"context ends": {0, 2 * time.Second, []int{0, 1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(WithLimit(t.Context(), c.limit), c.timeout)
			defer cancel()
			var got []int
			start := time.Now()
			done := Retry(ctx, time.Second, func() bool {
				got = append(got, int(time.Since(start)/time.Second))
				return len(got) == 6
			})
			if !slices.Equal(got, c.want) || done != (len(got) == 6) {
				t.Errorf("%s: Retry returned %v after calls at %v s, want calls at %v s", name, done, got, c.want)
			}
		})
	}
}
