package push_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

func TestTwiceTheBestRate(t *testing.T) {
	const (
		handlers    = 4
		handlerTime = 50 * time.Millisecond
		bestRate    = handlers * int(time.Second/handlerTime)
	)
	handle := func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
		wait.For(ctx, handlerTime)
		return ctx.Err()
	}

	for _, patience := range []time.Duration{time.Second, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			source := open(t, push.Config{})
			consumer := must.Get(yekbar.NewConsumer("shop", memtest.New(), handle, yekbar.Config{Logger: quiet}))
			w := must.Get(worker.New(source, consumer, worker.Config{Concurrency: handlers, Logger: quiet}))
			defer wait.Start(t.Context(), func(ctx context.Context) { wantError(t, w.Run(ctx), nil) })()

			var callers sync.WaitGroup
			var sent, done atomic.Int64
			call := func() {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				it := item(fmt.Sprint(sent.Add(1)), "")
				it.Attempt = 1
				if source.Handle(ctx, it) == nil {
					done.Add(1)
				}
			}
			offer := func(seconds int) (rate int) {
				before := done.Load()
				for range seconds * 2 * bestRate {
					callers.Go(call)
					<-time.After(time.Second / time.Duration(2*bestRate))
				}
				return int(done.Load()-before) / seconds
			}

			offer(10)
			if rate := offer(15); rate < bestRate*8/10 {
				t.Errorf("callers wait %v: %d calls a second succeed, of %d possible", patience, rate, bestRate)
			}
			callers.Wait()
		})
	}
}

// giveUpInTheWorker lets a caller give up after 4 s, when the worker has its message.
func giveUpInTheWorker(t *testing.T, s *push.Source) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	results := begin(ctx, s, item("impatient", ""))
	must.Get(s.Receive(t.Context(), 1))
	<-results
}

func TestOrderAfterACallerHasGivenUp(t *testing.T) {
	for name, test := range map[string]struct {
		config push.Config
		order  string
	}{
		"unordered":       {push.Config{}, "[a1 a2 c b]"},
		"ordered":         {push.Config{Order: broker.PerKey}, "[a1 a2 b c]"},
		"with key owners": {push.Config{KeyAffinity: true}, "[a1 a2 b c]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := open(t, test.config)
			var ids []string
			receive := func() { ids = append(ids, must.Get(must.Get(s.Receive(t.Context(), 1))[0].Message()).ID) }

			giveUpInTheWorker(t, s)
			begin(t.Context(), s, item("a1", ""), item("a2", ""))
			begin(t.Context(), s, item("b", ""))
			receive()
			<-time.After(3 * time.Second)
			begin(t.Context(), s, item("c", ""))
			for range 3 {
				receive()
			}

			if got := fmt.Sprint(ids); got != test.order {
				t.Errorf("%s: the worker gets %s, want %s", name, got, test.order)
			}
		})
	}
}

func TestWaitingCallsHaveALimit(t *testing.T) {
	for name, test := range map[string]struct {
		config  push.Config
		refused int64
	}{
		"default":     {push.Config{}, 3},
		"Loop":        {push.Config{Loop: func(context.Context, *push.Source) error { return nil }}, 0},
		"QueueWait":   {push.Config{QueueWait: time.Second}, 0},
		"MaxAttempts": {push.Config{MaxAttempts: 5}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := open(t, test.config)
			var refused atomic.Int64
			for range 2003 {
				go func() {
					if errors.Is(s.Handle(context.Background(), item("a", "")), push.ErrAgain) {
						refused.Add(1)
					}
				}()
			}

			synctest.Wait()
			if got := refused.Load(); got != test.refused {
				t.Errorf("%s: %d calls are refused, want %d", name, got, test.refused)
			}
		})
	}
}
