package await

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestAWaitEndsWithTheStateOrTheLimit(t *testing.T) {
	for state, want := range map[time.Duration]bool{0: true, 59 * time.Second: true, 61 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got := Within(time.Minute, func() bool { return time.Since(began) >= state })
			if late := time.Since(began) - min(state, time.Minute); got != want || late < 0 || late > longestPause {
				t.Errorf("for a state after %v, Within returned %v after %v", state, got, time.Since(began))
			}
		})
	}
}

func TestPollReturnsTheLastErrorBeforeTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused, began := errors.New("refused"), time.Now()
		err := Poll(t.Context(), time.Minute, func(ctx context.Context) error {
			if time.Since(began) < time.Second {
				return refused
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, refused) {
			t.Errorf("got %v, want %v", err, refused)
		}
	})
}
