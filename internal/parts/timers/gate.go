package timers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A timer whose key has a held message is looked at again after a quarter of the time that it is
// overdue, within these limits. That message may be a dead letter, and stay for days.
const (
	shortestKeyPause = time.Second
	longestKeyPause  = 30 * time.Second
)

// A gate decides which due timers may fire. Only the worker's poller calls it.
type gate struct {
	store      storage.Backend
	workers    Consumers
	consumers  map[string]*consumer // those that timers have waited for
	recoveries *recoveryWatch
}

func newGate(store storage.Backend, workers Consumers) *gate {
	return &gate{store: store, workers: workers, consumers: map[string]*consumer{}, recoveries: &recoveryWatch{store: store}}
}

// A verdict says whether a timer waits. If its consumers give several, the highest counts.
type verdict int

const (
	mayFire        verdict = iota
	awaitsTime             // it is not due yet, as after yekbar dead restore
	awaitsKey              // the consumer has a held message of its key
	awaitsConsumer         // the consumer has not caught up, or this process can't tell
)

// admit is planned.TimerSource.Admit.
func (g *gate) admit(ctx context.Context, leased []*yekbar.HeldMessage, now time.Time) (ready []*yekbar.HeldMessage, stalled bool, err error) {
	verdicts, err := g.judge(ctx, leased, now)
	errs := []error{err}

	for _, h := range leased {
		v := verdicts[h]
		if err != nil {
			v = awaitsConsumer
		}

		if v == mayFire {
			// Set may leave the content as it is, and change only the time.
			h.Version += storage.HoldVersion(h)
			ready = append(ready, h)
			continue
		}

		stalled = stalled || v == awaitsConsumer
		lease := storage.Lease{Consumer: h.Consumer, MessageID: h.MessageID, Due: h.Due}
		_, err := g.store.RenewLease(ctx, lease, v.pause(now.Sub(h.At)))
		errs = append(errs, err)
	}
	return ready, stalled && len(ready) == 0, errors.Join(errs...)
}

// pause returns when a timer is due again.
func (v verdict) pause(overdue time.Duration) time.Duration {
	switch v {
	case awaitsTime:
		return -overdue
	case awaitsKey:
		return min(max(overdue/4, shortestKeyPause), longestKeyPause)
	default:
		// The worker makes a pause instead. So all timers are due when the consumer has caught up.
		return 0
	}
}

// judge returns the verdicts about the timers that must wait.
func (g *gate) judge(ctx context.Context, leased []*yekbar.HeldMessage, now time.Time) (map[*yekbar.HeldMessage]verdict, error) {
	if err := g.recoveries.read(ctx); err != nil {
		return nil, err
	}

	verdicts := map[*yekbar.HeldMessage]verdict{}
	byConsumer := map[string][]*yekbar.HeldMessage{}
	for _, h := range leased {
		setter := h.Message.Header.Get(headers.TimerConsumer)
		switch {
		case h.Reason != yekbar.ReasonTimer:
			// It has passed the gate and failed, or a person wants it to fire.
		case h.At.After(now):
			verdicts[h] = awaitsTime
		case setter != "":
			byConsumer[setter] = append(byConsumer[setter], h)
		default:
			// A request or an effect has set it, and any consumer may have a message that cancels it.
			for name := range g.workers {
				byConsumer[name] = append(byConsumer[name], h)
			}
		}
	}

	for _, awaited := range slices.Sorted(maps.Keys(byConsumer)) {
		timers := byConsumer[awaited]
		name, err := g.presentName(ctx, awaited)
		_, isHere := g.workers[name]

		switch {
		case err != nil, name == "":
		case isHere && !g.recoveries.awaitsRewind:
			err = g.consumer(name).judge(ctx, timers, now, verdicts)
		default:
			// Only a process that has the consumer can tell how far it has come.
			for _, h := range timers {
				verdicts[h] = awaitsConsumer
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return verdicts, nil
}

// presentName returns the name that a consumer has now. It is "" if a person has confirmed that the
// consumer is removed, so that it handles no message any more.
func (g *gate) presentName(ctx context.Context, name string) (string, error) {
	if _, isHere := g.workers[name]; isHere {
		return name, nil
	}

	renamed, err := g.store.Trail().Consumers(ctx)
	if err != nil {
		return "", err
	}
	for _, c := range renamed {
		if slices.Contains(c.FormerNames, name) {
			name = c.Name
		}
	}
	if _, isHere := g.workers[name]; isHere {
		return name, nil
	}

	all, err := g.store.ListConsumers(ctx)
	i := slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == name })
	if err != nil || i < 0 {
		return name, err
	}
	if removed, err := survey.RemovedSince(ctx, g.store, name, all[i].SeenAt); removed || err != nil {
		return "", err
	}
	return name, nil
}

func (g *gate) consumer(name string) *consumer {
	if g.consumers[name] == nil {
		g.consumers[name] = &consumer{name: name, store: g.store, workers: g.workers[name]}
	}
	return g.consumers[name]
}
