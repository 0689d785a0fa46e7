package flow

import (
	"testing"
	"testing/synctest"
	"time"
)

var fourHandlers = Limits{Handlers: 4, Batch: 1, Prefetch: 16}

func TestRoom(t *testing.T) {
	rule := PrefetchRule{Limits: fourHandlers}
	for _, c := range []struct {
		name string
		load Load
		want int
	}{
		{"an empty worker fills its prefetch", Load{}, 16},
		{"a quarter of the prefetch is worth a request", Load{Held: 12}, 4},
		{"less than a quarter is not", Load{Held: 13}, 0},
		{"deliveries behind their keys take no room", Load{Held: 101, Behind: 100}, 15},
		{"but they have a limit too", Load{Held: 144, Behind: 143}, 0},
		{"slow handlers get nothing ahead", Load{Pace: Pace{Message: 2 * SlowMessage}}, 4},
		{"with many bytes, only idle handlers get more", Load{Held: 1, Bytes: prefetchBytes}, 3},
		{"with too many bytes, they don't", Load{Held: 9, Behind: 8, Bytes: maxHeldBytes}, 0},
		{"too large messages don't stop the others", Load{Held: 9, TooLarge: 8, Bytes: maxHeldBytes}, 3},
	} {
		if got := rule.Room(c.load, FirstSize); got != c.want {
			t.Errorf("%s: room for %d, want %d", c.name, got, c.want)
		}
	}
}

func TestThePrefetchGrowsOnlyWhileHandlersAreFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rule := PrefetchRule{Limits: fourHandlers, Grows: true}
		var meter PaceMeter

		for _, step := range []struct {
			fastAttempts int
			thenIdle     time.Duration
			want         int
		}{
			{fastAttempts: 100, want: 100},
			{fastAttempts: 1000, want: prefetchLargest},
			{thenIdle: PaceLasts, want: 16},
			{fastAttempts: 3, want: 16},
		} {
			for range step.fastAttempts {
				meter.Learn(1, time.Millisecond, time.Millisecond)
			}
			<-time.After(step.thenIdle)

			if most, _ := rule.Limit(Load{Pace: meter.Now()}); most != step.want {
				t.Errorf("%+v: the prefetch is %d", step, most)
			}
		}
	})
}
