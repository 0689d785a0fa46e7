package brokersuite

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A Running is a worker or a relay that runs in the test's process until the test ends. Its
// store is in memory.
type Running struct {
	Log   Log
	ended chan struct{}
	err   error
}

func (r *Running) start(t testing.TB, run func(context.Context) error) {
	r.ended = make(chan struct{})
	go func() {
		defer close(r.ended)
		r.err = run(t.Context())
	}()

	t.Cleanup(func() {
		<-r.ended
		if t.Failed() {
			t.Logf(testrun.Note+"Run returned %v, and logged:\n%s", r.err, r.Log.String())
		}
	})
}

// Err returns the error with which Run has ended, or nil.
func (r *Running) Err() error {
	select {
	case <-r.ended:
		return r.err
	default:
		return nil
	}
}

// A RunningWorker is a worker of StartWorker.
type RunningWorker struct {
	Running
	*worker.Worker
}

// StartWorker runs a worker whose handler only calls handle, which may be nil.
func StartWorker(t testing.TB, source broker.Source, store *memtest.Store, c yekbar.Config, handle func()) *RunningWorker {
	t.Helper()
	consumer, err := yekbar.NewConsumer("inventory", store, func(context.Context, *memstore.Tx, *yekbar.Message) error {
		if handle != nil {
			handle()
		}
		return nil
	}, c)
	if err != nil {
		t.Fatal(err)
	}

	w := new(RunningWorker)
	if w.Worker, err = worker.New(source, consumer, worker.Config{Logger: w.Log.Logger()}); err != nil {
		t.Fatal(err)
	}
	w.start(t, w.Run)
	return w
}

// A RunningRelay is a relay of StartRelay.
type RunningRelay struct {
	Running
	*outbox.Relay
	store *memtest.Store
}

// StartRelay runs a relay for which one failed attempt makes a message dead. It closes the
// publisher after the test.
func StartRelay(t testing.TB, publisher broker.Publisher) *RunningRelay {
	t.Helper()
	t.Cleanup(func() { _ = publisher.Close(context.Background()) })

	r := &RunningRelay{store: memtest.New()}
	var err error
	if r.Relay, err = outbox.NewRelay(r.store, publisher, outbox.RelayConfig{MaxAttempts: 1, Logger: r.Log.Logger()}); err != nil {
		t.Fatal(err)
	}
	r.start(t, r.Run)
	return r
}

// Add commits messages to the relay's outbox.
func (r *RunningRelay) Add(t testing.TB, ms ...*yekbar.Message) {
	t.Helper()
	box, err := outbox.New(r.store, outbox.Config{})
	if err == nil {
		err = r.store.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error { return box.Add(ctx, tx, ms...) })
	}
	if err != nil {
		t.Fatal(err)
	}
}
