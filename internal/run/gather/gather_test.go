package gather

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A slowEcho answers each question with itself, after a second.
type slowEcho struct{ requests atomic.Int64 }

func (e *slowEcho) send(ctx context.Context, questions []int) ([]int, error) {
	e.requests.Add(1)
	if !wait.For(ctx, time.Second) {
		return nil, ctx.Err()
	}
	return questions, nil
}

func TestQuestionsOnABeatShareOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group[int, int]
		var echo slowEcho
		var callers sync.WaitGroup
		for i := range 30 {
			callers.Go(func() {
				wait.For(t.Context(), time.Duration(i)*50*time.Millisecond)
				wait.For(t.Context(), UntilBeat(2*time.Second))
				if got, err := g.Ask(t.Context(), i, echo.send); got != i || err != nil {
					t.Errorf("question %d got %d, %v", i, got, err)
				}
			})
		}
		callers.Wait()
		if n := echo.requests.Load(); n != 1 {
			t.Errorf("%d requests, want 1", n)
		}
	})
}

func TestNoAnswerIsOlderThanItsQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group[int, int]
		var echo slowEcho
		go g.Ask(t.Context(), 1, echo.send) //nolint:errcheck // only the second answer matters
		wait.For(t.Context(), 2*window)

		if got, err := g.Ask(t.Context(), 2, echo.send); got != 2 || err != nil || echo.requests.Load() != 2 {
			t.Errorf("got %d, %v from %d requests; want a request of its own", got, err, echo.requests.Load())
		}
	})
}

func TestARequestLastsAsLongAsItsLastCaller(t *testing.T) {
	for patience, want := range map[time.Duration]error{time.Minute: nil, time.Second / 2: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			var g Group[int, int]
			var echo slowEcho
			ask := func(patience time.Duration, want error) {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				if _, err := g.Ask(ctx, 1, echo.send); !errors.Is(err, want) {
					t.Errorf("after at most %v: got %v, want %v", patience, err, want)
				}
			}
			go ask(time.Millisecond, context.DeadlineExceeded)
			synctest.Wait()
			ask(patience, want)
		})
	}
}
