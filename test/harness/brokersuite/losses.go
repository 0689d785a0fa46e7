package brokersuite

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

// A LossLab runs one worker after the other, and asks the doctor which messages they have lost.
type LossLab struct {
	// Stop ends the running worker.
	Stop func()

	t       *testing.T
	open    func() broker.Source
	store   *failingLog
	running *worker.Worker
}

// A failingLog is a store whose audit log can be unavailable.
type failingLog struct {
	*memtest.Store
	down    atomic.Bool
	refused atomic.Int64
}

func (f *failingLog) Record(ctx context.Context, e yekbar.AuditEntry) error {
	if f.down.Load() {
		f.refused.Add(1)
		return yekbar.ErrUnavailable
	}
	return f.Store.Record(ctx, e)
}

// NewLossLab returns a lab with an empty database. open returns a new source for each worker.
func NewLossLab[S broker.Source](t *testing.T, open func(testing.TB) S) *LossLab {
	return &LossLab{Stop: func() {}, t: t, open: func() broker.Source { return open(t) }, store: &failingLog{Store: memtest.New()}}
}

// Start replaces the worker by a new one.
func (l *LossLab) Start() {
	l.Stop()
	handle := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
	c := must.Get(yekbar.NewConsumer("inventory", l.store, handle, yekbar.Config{Retention: yekbar.KeepForever}))
	w := must.Get(worker.New(l.open(), c, worker.Config{Logger: slog.New(slog.DiscardHandler)}))

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := w.Run(ctx); ctx.Err() == nil {
			l.t.Errorf("the worker has ended: %v", err)
		}
	})
	l.running = w
	l.Stop = func() {
		cancel()
		running.Wait()
	}
	l.t.Cleanup(l.Stop)
}

// AwaitAcked waits until the running worker has acknowledged n messages in all.
func (l *LossLab) AwaitAcked(n int64) {
	l.t.Helper()
	await.True(l.t, time.Minute, fmt.Sprint(n, " acknowledgements"), func() bool { return l.running.Stats().Acked >= n })
}

// Handle runs a new worker until it has acknowledged n messages.
func (l *LossLab) Handle(n int64) {
	l.t.Helper()
	l.Start()
	l.AwaitAcked(n)
	l.Stop()
}

// EndBeforeStoring runs a worker that finds a loss, and ends before the database has it.
func (l *LossLab) EndBeforeStoring() {
	l.t.Helper()
	l.store.down.Store(true)
	l.Start()
	await.True(l.t, time.Minute, "two tries to store a loss", func() bool { return l.store.refused.Load() > 1 })
	l.Stop()
	l.store.down.Store(false)
}

// Want waits until the doctor reports one loss for each text, and no other.
func (l *LossLab) Want(texts ...string) {
	l.t.Helper()
	var got []string
	await.Within(time.Minute, func() bool {
		got = nil
		for _, f := range doctor.Examine(l.t.Context(), doctor.Patient{Store: l.store}) {
			if f.Check == doctor.CheckMessages && f.Level == doctor.Problem {
				got = append(got, f.Text)
			}
		}
		return len(got) >= len(texts)
	})
	if !slices.EqualFunc(got, texts, strings.Contains) {
		l.t.Fatalf("the doctor reports the losses %q, want %q", got, texts)
	}
}

// Backup returns a function that restores the present database, and begins a recovery. That must
// name one missing range for each text. No worker may run.
func (l *LossLab) Backup() (recoverWithout func(texts ...string)) {
	backup := l.store.Backup()
	return func(texts ...string) {
		l.t.Helper()
		l.store = &failingLog{Store: backup.Backup()}
		source := l.open()
		defer CloseSource(l.t, source)

		options := recovering.Options{Brokers: []recovering.Broker{{Source: source}}, WorkersStopped: true}
		plan, err := recovering.PlanBegin(l.t.Context(), must.Get(operate.New(l.store)), options)
		must.Succeed(l.t, err)
		r, err := plan.Apply(l.t.Context(), yekbar.Actor{Name: "ada", Reason: "restore"})
		must.Succeed(l.t, err)
		if !slices.EqualFunc(r.Missing, texts, func(got operate.Loss, want string) bool { return strings.Contains(got.Text, want) }) {
			l.t.Fatalf("the recovery misses %v, want %q", r.Missing, texts)
		}
	}
}

// WatchLosses takes the place of a source's worker. want expects the ranges that the source has
// had stored so far, each as "FROM TO".
func WatchLosses(t *testing.T, s interface {
	WatchLosses(context.Context, broker.LossWatch) error
}) (want func(ranges ...string)) {
	t.Helper()
	var mu sync.Mutex
	var kept []string
	must.Succeed(t, s.WatchLosses(t.Context(), broker.LossWatch{Keep: func(_ context.Context, found []broker.Loss) error {
		mu.Lock()
		defer mu.Unlock()
		for _, l := range found {
			kept = slices.Compact(append(kept, l.From+" "+l.To))
		}
		return nil
	}}))

	return func(ranges ...string) {
		t.Helper()
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(kept, ranges) {
			t.Errorf("the stored losses are %q, want %q", kept, ranges)
		}
	}
}

// A BacklogSource is a source whose backlog yekbar recover can see.
type BacklogSource interface {
	broker.Source
	Backlog(ctx context.Context) (func(context.Context) (bool, error), error)
}

// CheckBacklog checks that a backlog ends with its last message, although a later one waits.
// publish adds one message to the empty subscription.
func CheckBacklog(t *testing.T, s BacklogSource, publish func()) {
	t.Helper()
	ctx := t.Context()
	empty := must.Get(s.Backlog(ctx))
	publish()
	done := must.Get(s.Backlog(ctx))
	if !must.Get(empty(ctx)) || must.Get(done(ctx)) {
		t.Error("a waiting message must count only for the backlog that was noted after it")
	}

	ds := Receive(t, s, 1)
	publish()
	if must.Get(done(ctx)) {
		t.Error("the backlog is done before its message is acknowledged")
	}
	Ack(t, ds...)
	await.True(t, time.Minute, "the end of the backlog", func() bool { return must.Get(done(ctx)) })
}
