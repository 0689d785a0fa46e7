package timers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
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

// A verdict says whether a timer waits. A higher one outweighs a lower one.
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
	bySetter := map[string][]*yekbar.HeldMessage{}
	for _, h := range leased {
		setter := h.Message.Header.Get(consumerHeader)
		switch {
		case h.Reason != yekbar.ReasonTimer:
			// It has passed the gate and failed, or a person wants it to fire.
		case h.At.After(now):
			verdicts[h] = awaitsTime
		case setter != "":
			bySetter[setter] = append(bySetter[setter], h)
		}
	}

	for _, setter := range slices.Sorted(maps.Keys(bySetter)) {
		timers := bySetter[setter]
		names, canTell, err := g.standsFor(ctx, setter)
		if err != nil {
			return nil, err
		}

		if !canTell || g.recoveries.awaitsRewind {
			for _, h := range timers {
				verdicts[h] = awaitsConsumer
			}
			continue
		}
		for _, name := range names {
			if err := g.consumer(name).judge(ctx, timers, now, verdicts); err != nil {
				return nil, err
			}
		}
	}
	return verdicts, nil
}

// standsFor returns the consumers of this process that a timer must wait for, if setter has set it.
// canTell is false if the timer is left to a process that has its consumer.
func (g *gate) standsFor(ctx context.Context, setter string) (names []string, canTell bool, err error) {
	if _, isHere := g.workers[setter]; isHere {
		return []string{setter}, true, nil
	}

	// Any consumer may be the one that had a former name.
	by, paused, err := g.store.Paused(ctx, setter)
	if err != nil || (paused && by == settings.Renamed()) {
		return slices.Sorted(maps.Keys(g.workers)), len(g.workers) > 0, err
	}

	// A consumer that a person has confirmed as removed handles no message any more.
	all, err := g.store.ListConsumers(ctx)
	i := slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool { return c.Name == setter })
	if err != nil || i < 0 {
		return nil, false, err
	}
	removed, err := survey.RemovedSince(ctx, g.store, setter, all[i].SeenAt)
	return nil, removed, err
}

func (g *gate) consumer(name string) *consumer {
	if g.consumers[name] == nil {
		g.consumers[name] = &consumer{name: name, store: g.store, workers: g.workers[name]}
	}
	return g.consumers[name]
}
