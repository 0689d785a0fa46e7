package rabbit_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/worker"
)

// A database is a store in memory that can be unable to write.
type database struct {
	*memtest.Store
	down atomic.Bool
}

func newDatabase() *database { return &database{Store: memtest.New()} }

var errDown = fmt.Errorf("%w: connection refused", yekbar.ErrUnavailable)

func (d *database) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	if d.down.Load() {
		return nil, errDown
	}
	return d.Store.Attempt(ctx, cs, fn)
}

func (d *database) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if d.down.Load() {
		return false, errDown
	}
	return d.Store.Hold(ctx, h, version)
}

func (d *database) ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	if d.down.Load() {
		return nil, errDown
	}
	return d.Store.ParkAll(ctx, messages, wait)
}

// work runs a worker until stop is called or the test ends. Each time a message takes
// effect, the value under its ID grows by a byte.
func (d *database) work(t testing.TB, source broker.Source, log *slog.Logger) (w *worker.Worker, stop func()) {
	t.Helper()
	consumer, err := yekbar.NewConsumer("inventory", d, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		effects, _ := tx.Get(m.ID)
		return tx.Put(m.ID, append([]byte{1}, effects...))
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if w, err = worker.New(source, consumer, worker.Config{Logger: log}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("the worker has ended with %v", err)
		}
	})
	t.Cleanup(stop)
	return w, stop
}

// awaitOnce waits until m-from to m-to have taken effect, and checks that each did so once.
func (d *database) awaitOnce(t testing.TB, from, to int) {
	t.Helper()
	for _, m := range messages("", from, to) {
		var effects []byte
		eventually(t, func() error {
			if effects, _ = d.Get(m.ID); len(effects) == 0 {
				return fmt.Errorf("%s has not taken effect", m.ID)
			}
			return nil
		})
		if len(effects) != 1 {
			t.Fatalf("%s has taken effect %d times", m.ID, len(effects))
		}
	}
}

// awaitLog waits until the log has the words n times.
func awaitLog(t testing.TB, log *brokersuite.Log, n int, words string) {
	t.Helper()
	for i := 1; i <= n && !t.Failed(); i++ {
		eventually(t, func() error {
			if got := log.Count(words); got < i {
				return fmt.Errorf("the log has %q %d times, want %d", words, got, n)
			}
			return nil
		})
	}
}
