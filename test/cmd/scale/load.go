package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

const (
	probeEvery     = 250 * time.Millisecond
	lockedMessages = 100 // for each locked consumer: more than it has handlers
	plannedAtOnce  = 1000
)

// An outcome is what a replica has seen under its load.
type outcome struct {
	Messages waits // from publishing to the handler; only those of replicaConfig.Rate
	Calls    waits // from a handler's Plan to the call
	Requests waits // from before BEGIN to after COMMIT

	Applied                     int64
	Probes, NotReady, Unhealthy int
}

// share returns a number of probes as a percentage.
func (o outcome) share(probes int) string {
	return fmt.Sprintf("%.0f %%", 100*float64(probes)/float64(max(1, o.Probes)))
}

// obey is the other side of a replicaProcess. The first command begins the load, and the second ends it.
func (r *replica[Tx]) obey(ctx context.Context, commands <-chan string) error {
	for r.app.Ready() != nil {
		if !wait.For(ctx, 20*time.Millisecond) {
			return nil
		}
	}
	subprocess.Say("ready %d", os.Getpid())

	if _, open := <-commands; !open {
		return nil
	}
	if err := r.publishBacklogs(ctx); err != nil {
		return err
	}
	got, err := r.loadUntil(ctx, commands)
	if err != nil {
		return err
	}

	got.Messages, got.Calls, got.Requests = r.messages.read(), r.calls.read(), r.requests.read()
	for _, w := range r.app.Workers() {
		got.Applied += w.Stats().Applied
	}
	text, err := json.Marshal(got)
	subprocess.Say("outcome %s", text)
	return err
}

// loadUntil sends steady messages and probes.
func (r *replica[Tx]) loadUntil(ctx context.Context, end <-chan string) (got outcome, err error) {
	probes := time.Tick(probeEvery)
	var messages <-chan time.Time
	if r.Rate > 0 {
		messages = time.Tick(time.Second / time.Duration(r.Rate))
	}

	for sent := 0; err == nil; {
		select {
		case <-end:
			return got, nil
		case <-probes:
			r.probe(ctx, &got)
		case <-messages:
			id := rand.Text()
			r.messages.start(id)
			err = r.publish(ctx, r.Locked+sent%(r.Consumers-r.Locked), "steady", id)
			sent++
		}
	}
	return got, err
}

func (r *replica[Tx]) probe(ctx context.Context, got *outcome) {
	got.Probes++
	if r.app.Ready() != nil {
		got.NotReady++
	}
	if r.app.Health() != nil {
		got.Unhealthy++
	}
	if r.Requests {
		go r.request(ctx)
	}
}

// request makes a transaction, as an HTTP handler would. One that fails counts as still waiting.
func (r *replica[Tx]) request(ctx context.Context) {
	id := rand.Text()
	r.requests.start(id)
	if r.store.InTx(ctx, func(ctx context.Context, tx Tx) error { return r.exec(ctx, tx, "SELECT 1") }) == nil {
		r.requests.stop(id)
	}
}

func (r *replica[Tx]) publishBacklogs(ctx context.Context) error {
	for consumer := range r.Consumers {
		kind, n := "backlog", r.Backlog
		if consumer < r.Locked {
			kind, n = lockedType, lockedMessages
		}
		for range n {
			if err := r.publish(ctx, consumer, kind, rand.Text()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *replica[Tx]) publish(ctx context.Context, consumer int, kind, id string) error {
	m := &yekbar.Message{Topic: consumerName(consumer), ID: id, Source: "scale", Type: kind, Time: time.Now(), Payload: payload}
	return r.broker.Publisher().Publish(ctx, []*yekbar.Message{m})
}

func (r *replica[Tx]) planFlood(ctx context.Context) (err error) {
	for left := r.Flood; left > 0 && err == nil; left -= plannedAtOnce {
		err = r.store.InTx(ctx, func(ctx context.Context, tx Tx) error {
			for range min(left, plannedAtOnce) {
				if err := r.effects[0].Plan(ctx, tx, &yekbar.Message{Subject: "the large tenant", Payload: payload}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return err
}
