package push_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// pause pauses or resumes the shop, or everything. It returns the warnings of that command.
func (s *shop) pause(t *testing.T, everything, paused bool) string {
	operator := must.Get(operate.New(s.store))
	plan, err := operator.PlanPause(t.Context(), "shop", paused)
	if everything {
		plan, err = operator.PlanPauseAll(t.Context(), paused)
	}

	change := must.Get(must.Get(plan, err).Apply(t.Context(), yekbar.Actor{Name: "ada", Reason: "test"}))
	<-time.After(time.Minute)
	return fmt.Sprint(change.Warnings)
}

func TestOnlyAPauseOfEverythingNamesTheDeliveryLimit(t *testing.T) {
	for _, limit := range []int{0, 5} {
		for _, everything := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := runShop(t, open(t, push.Config{MaxAttempts: limit, Lease: time.Minute}), worker.Config{})
				<-s.Prepared()

				for _, paused := range []bool{true, false} {
					wantWarning := paused && everything && limit > 0
					for _, warnings := range []string{s.pause(t, everything, paused), fmt.Sprint(s.Warnings())} {
						if strings.Contains(warnings, "gives a message up") != wantWarning {
							t.Errorf("limit %d, everything %v, paused %v: got the warnings %q", limit, everything, paused, warnings)
						}
					}
				}
			})
		}
	}
}

// deliverUpTo is a broker that waits 20 s for each answer, and gives the message up after limit deliveries.
func deliverUpTo(limit int, source *push.Source, it push.Item) {
	for it.Attempt = 1; it.Attempt <= limit; it.Attempt++ {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		err := source.Handle(ctx, it)
		cancel()
		if err == nil {
			return
		}
	}
}

func TestABrokerThatGivesUpLosesNothing(t *testing.T) {
	for _, c := range []push.Config{
		{MaxAttempts: 5, Counts: true},
		{MaxAttempts: 5, Counts: true, Lease: 20 * time.Second},
		{MaxAttempts: 1},
	} {
		for _, paused := range []bool{false, true} {
			t.Run(fmt.Sprintf("limit %d, lease %v, paused %v", c.MaxAttempts, c.Lease, paused), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					source := open(t, c)
					s := runShop(t, source, worker.Config{Concurrency: 2})
					<-s.Prepared()
					s.pause(t, false, paused)

					const burst = 100
					var broker sync.WaitGroup
					for i := range burst {
						broker.Go(func() { deliverUpTo(c.MaxAttempts, source, item(fmt.Sprint(i), "slow")) })
					}
					broker.Wait()
					if paused {
						want(t, "applied in the pause", s.order(), "")
					}

					s.pause(t, false, false)
					<-time.After(10 * time.Minute)
					want(t, "applied", s.Stats().Applied, burst)
				})
			})
		}
	}
}

// A client that extends its leases has time. Its backlog must stay in the broker.
func TestALateAnswerShowsInHealthIfItUsesUpADelivery(t *testing.T) {
	for _, limit := range []int{0, 5} {
		synctest.Test(t, func(t *testing.T) {
			source := open(t, push.Config{MaxAttempts: limit, Lease: 15 * time.Second})
			w := runStuck(t, source)

			err := source.Handle(t.Context(), push.Item{Message: &yekbar.Message{ID: "1"}, Attempt: 1})
			if !errors.Is(err, push.ErrAgain) {
				t.Fatalf("Handle returns %v, want ErrAgain", err)
			}
			if health := fmt.Sprint(w.Health()); strings.Contains(health, "refusal") != (limit > 0) {
				t.Errorf("with the limit %d, Health returns %s", limit, health)
			}
		})
	}
}

// runStuck runs a worker whose handler ignores its context for half a minute.
func runStuck(t *testing.T, source *push.Source) *worker.Worker {
	quiet := slog.New(slog.DiscardHandler)
	stuck := func(context.Context, *memstore.Tx, *yekbar.Message) error {
		<-time.After(30 * time.Second)
		return nil
	}
	consumer := must.Get(yekbar.NewConsumer("shop", memtest.New(), stuck, yekbar.Config{Logger: quiet}))
	w := must.Get(worker.New(source, consumer, worker.Config{Logger: quiet}))

	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(t.Context()) }) // the test is about Health
	t.Cleanup(running.Wait)
	<-w.Prepared()
	return w
}

func TestACallWithoutALeaseWaitsForABusyWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := open(t, push.Config{MaxAttempts: 5, Counts: true})
		s := runShop(t, source, worker.Config{Concurrency: 1})

		items := make([]push.Item, 20)
		for i := range items {
			items[i] = item(fmt.Sprint(i), "slow")
			items[i].Attempt = 1
		}
		source.HandleAll(t.Context(), items...)
		want(t, "applied", s.Stats().Applied, 20)
		want(t, "parked", s.Stats().Parked, 0)
	})
}
