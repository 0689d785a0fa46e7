package yekbartest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

const (
	// waitLimit is how long services may stay busy.
	waitLimit = time.Minute
	// lookEvery is the pause after a look that has found work.
	lookEvery = 5 * time.Millisecond
)

// A Service is a *service.Service, whatever the type of its transactions.
type Service interface {
	Run(ctx context.Context) error
	Unwrap() any
}

// Wait returns when the services have nothing left that is due. Their consumers have then handled all
// messages in their brokers, due timers have fired, planned effects are done, and relays have
// published the outbox. So has all the work that this has caused, also from one service to another.
// Start each service's Run in a goroutine first.
//
// Wait doesn't wait for dead letters, for a paused consumer and its timers, or for work that is due
// later: see [Advance]. A message that fails gets its first retries at once, which would otherwise
// follow within seconds. After those it is parked, and due later.
//
// Kafka, NATS, Redis, the queue table and membroker say when they are empty. With other brokers,
// Wait needs some seconds without a message.
//
// If a service stays busy for a minute, or its Run ends, Wait ends the test and says why.
func Wait(t testing.TB, services ...Service) {
	t.Helper()
	if _, err := awaitIdle(context.Background(), services); err != nil {
		t.Fatalf("yekbartest: Wait: %v", err)
	}
}

// awaitIdle is Wait. It returns the parts of the services.
func awaitIdle(ctx context.Context, services []Service) ([]*progress.Parts, error) {
	if len(services) == 0 {
		return nil, errors.New("it needs at least one service")
	}
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()

	// Work can move from a part that a look has yet to reach to one that it has passed. But then a
	// worker has done something. So two looks in a row must find nothing, and the same count of events.
	previous := progress.State{Busy: "nothing has answered"}
	for {
		parts, state, err := look(ctx, services)
		switch {
		case ctx.Err() != nil:
			return nil, fmt.Errorf("there is still work after %v: %s", waitLimit, cmp.Or(previous.Busy, "messages keep coming"))
		case err != nil:
			return nil, err
		case state.Busy == "" && state == previous:
			return parts, nil
		case state.Busy != "":
			wait.For(ctx, lookEvery)
		}
		previous = state
	}
}

// look asks all parts of the services for their work. The state has the first that it finds.
func look(ctx context.Context, services []Service) (all []*progress.Parts, sum progress.State, err error) {
	for _, service := range services {
		s, ok := yekbar.Find[progress.Service](service)
		if !ok {
			return nil, sum, fmt.Errorf("a %T is no service: pass the result of service.New", service)
		}

		parts, err := s.Running()
		if parts == nil || err != nil {
			return nil, progress.State{Busy: "a service has not started: call its Run in a goroutine"}, err
		}
		all = append(all, parts)
	}

	for _, parts := range all {
		resume := suspendOtherTimers(ctx, all, parts)
		err := lookAt(ctx, parts, &sum)
		resume()

		// An error may pass, as when a test has stopped the database. It is reported if it lasts.
		if err != nil {
			sum.Busy = cmp.Or(sum.Busy, err.Error())
		}
	}
	return all, sum, nil
}

// suspendOtherTimers lets only one service take timers. A service without a timer's consumer leases
// the timer only to give it back. Meanwhile the service that could fire it would find nothing due.
func suspendOtherTimers(ctx context.Context, all []*progress.Parts, only *progress.Parts) (resume func()) {
	var resumes []func()
	done := slices.Clone(only.Workers) // a test may name a service twice
	for _, parts := range all {
		for _, w := range parts.Workers {
			if !slices.Contains(done, w) {
				done = append(done, w)
				resumes = append(resumes, w.SuspendTimers(ctx))
			}
		}
	}

	return func() {
		for _, resume := range resumes {
			resume()
		}
	}
}

// lookAt adds the state of one service to sum.
func lookAt(ctx context.Context, parts *progress.Parts, sum *progress.State) error {
	if parts.HasRelay {
		parts.Store.OutboxBell().RingRelays()
		due, err := outboxHasDue(ctx, parts.Store)
		if err != nil {
			return err
		}
		if due {
			sum.Busy = cmp.Or(sum.Busy, "the outbox has messages that the relay has not published")
		}
	}

	if err := lookAtWorkers(ctx, parts.Workers, sum); err != nil || sum.Busy != "" {
		return err
	}

	return recallOverdueTimers(ctx, parts.Store)
}

// lookAtWorkers asks all workers at once, because each waits for its database or its broker.
func lookAtWorkers(ctx context.Context, workers []progress.Worker, sum *progress.State) error {
	states := make([]progress.State, len(workers))
	errs := make([]error, len(workers))
	var looking sync.WaitGroup
	for i, w := range workers {
		looking.Go(func() { states[i], errs[i] = w.Look(ctx) })
	}
	looking.Wait()

	for _, state := range states {
		sum.Busy = cmp.Or(sum.Busy, state.Busy)
		sum.Events += state.Events
	}
	return cmp.Or(errs...)
}

// outboxHasDue reports whether the relay has a message to publish now.
func outboxHasDue(ctx context.Context, store storage.Backend) (bool, error) {
	now, err := store.MinuteClock(ctx)
	if err != nil {
		return false, err
	}

	// A row stays held for a moment after the row that it has waited for is gone.
	hasFailed := map[string]bool{}
	for row, err := range store.OutboxQueue().Heads(ctx, outboxtable.Filter{}) {
		if err != nil {
			return false, err
		}

		key := row.Message.OrderingKey
		switch {
		case row.State == outboxtable.Sent, row.Held && hasFailed[key]:
		case row.State == outboxtable.Waiting && !row.Due.After(now):
			return true, nil
		case row.State == outboxtable.Dead || row.Attempts > 0:
			hasFailed[key] = true
		}
	}
	return false, nil
}

// recallOverdueTimers makes the timers due that have waited for a message of their key. That message
// may be applied by now, and their worker would look only after some seconds.
func recallOverdueTimers(ctx context.Context, store storage.Backend) error {
	now, err := store.MinuteClock(ctx)
	if err != nil {
		return err
	}
	timers, err := parkedHeads(ctx, store)
	if err != nil {
		return err
	}

	for _, h := range timers {
		if isOverdueTimer(h, now) && h.Due.After(now) {
			lease := storage.Lease{Consumer: h.Consumer, MessageID: h.MessageID, Due: h.Due}
			if _, err := store.RenewLease(ctx, lease, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

func isOverdueTimer(h *storage.Head, now time.Time) bool {
	return h.Reason == yekbar.ReasonTimer && !h.At.After(now)
}

func parkedHeads(ctx context.Context, store storage.Backend) (all []*storage.Head, err error) {
	filter := storage.HeadFilter{HeldFilter: yekbar.HeldFilter{State: yekbar.StateParked}, NoErrors: true}
	for h, err := range store.Heads(ctx, filter) {
		if err != nil {
			return nil, err
		}
		all = append(all, h)
	}
	return all, nil
}
