package terminal

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestRewind(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	mem := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	if err := mem.Publisher().Publish(ctx, []*yekbar.Message{{ID: "1", Topic: "t"}, {ID: "2", Topic: "t"}, {ID: "3", Topic: "t"}}); err != nil {
		t.Fatal(err)
	}
	source := mem.Source("t")
	deliver := func() (ids []string) {
		for range 3 {
			ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			ds, err := source.Receive(ctx, 3)
			cancel()
			if err != nil {
				return ids
			}
			for _, d := range ds {
				m, err := d.Message()
				if err == nil {
					err = d.Ack(t.Context())
				}
				if err != nil {
					t.Fatal(err)
				}
				ids = append(ids, m.ID)
			}
		}
		return ids
	}
	deliver()
	w := recovering.RewindOptions{Broker: source.(broker.Positioner), Subscription: "s"}
	if err := b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)); !errors.Is(err, operate.ErrNotFound) {
		t.Errorf("without positions: %v", err)
	}
	if err := b.store.SavePositions(ctx, "c", map[string]string{"t": "1"}); err != nil {
		t.Fatal(err)
	}
	b.apply("1")
	b.DryRun = true
	b.want(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), "the command refuses if it still runs")
	w.WorkersStopped = true
	b.want(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), "t would be rewound from 3 to 1")
	if got := deliver(); len(got) > 0 || len(b.recorded()) > 0 {
		t.Errorf("looking delivered %v and recorded %v", got, b.recorded())
	}
	b.DryRun = false
	b.want(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), "t rewound from 3 to 1")
	if got := strings.Join(deliver(), " "); got != "2 3" || len(b.recorded()) != 1 {
		t.Errorf("delivered %q, recorded %v", got, b.recorded())
	}
	for _, to := range []map[string]string{{"t": "4"}, {"u": "1"}, {"t": "first"}} {
		w.To = to
		if err := b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)); !errors.Is(err, operate.ErrRefused) {
			t.Errorf("to %v: %v", to, err)
		}
	}
	w.To, w.Subscription = map[string]string{"t": "1"}, "another"
	if err := b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)); !errors.Is(err, operate.ErrRefused) {
		t.Errorf("over another subscription: %v", err)
	}
	w.To, w.Subscription = nil, "s"
	if err := b.store.SavePositions(ctx, "c", map[string]string{"t": "9"}); err != nil {
		t.Fatal(err)
	}
	b.want(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), "nothing to do")
}

// rewindable returns the options to go back from the third message to the
// second one.
func (b *bench) rewindable() recovering.RewindOptions {
	b.t.Helper()
	ctx := b.t.Context()
	mem := membroker.New(membroker.Config{Capabilities: membroker.Typical()})
	if err := mem.Publisher().Publish(ctx, []*yekbar.Message{{ID: "1", Topic: "t"}, {ID: "2", Topic: "t"}, {ID: "3", Topic: "t"}}); err != nil {
		b.t.Fatal(err)
	}
	source := mem.Source("t")
	for range 3 {
		ds, err := source.Receive(ctx, 1)
		if err == nil {
			err = ds[0].Ack(ctx)
		}
		if err != nil {
			b.t.Fatal(err)
		}
	}
	return recovering.RewindOptions{Broker: source.(broker.Positioner), Subscription: "s", To: map[string]string{"t": "1"}, WorkersStopped: true, Watching: b.Watching}
}

// Without the claims, a rewind would apply messages a second time.
func TestRewindRequiresClaims(t *testing.T) {
	ctx := t.Context()
	t.Run("none", func(t *testing.T) {
		b := newBench(t)
		w := b.rewindable()
		b.refused(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), `consumer "c" has no claim`, "Config.FormerNames", "--apply-again")
		w.ApplyAgain = true
		b.want(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), "t rewound from 3 to 1")
	})
	t.Run("another name's", func(t *testing.T) {
		b := newBench(t)
		b.apply("1")
		if err := b.store.Register(ctx, storage.Registration{Consumer: "c-2", Subscription: "s"}); err != nil {
			t.Fatal(err)
		}
		b.want(b.run(recovering.PlanRewind(ctx, b.Operator, "c", b.rewindable())), "t rewound from 3 to 1") // c-2 has not run
		if _, err := b.store.Watermark(ctx, "c", yekbar.KeepForever); err != nil {
			t.Fatal(err)
		}
		b.refused(b.run(recovering.PlanRewind(ctx, b.Operator, "c-2", b.rewindable())), `same subscription as "c"`, "Config.FormerNames")
	})
	t.Run("saved positions", func(t *testing.T) {
		b := newBench(t)
		w := b.rewindable()
		if err := b.store.SavePositions(ctx, "c", map[string]string{"t": "2"}); err != nil {
			t.Fatal(err)
		}
		b.refused(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), "no claim")
		w.To["t"] = "2"
		b.want(b.run(recovering.PlanRewind(ctx, b.Operator, "c", w)), "t rewound from 3 to 2")
	})
}

func TestRewindNoticesARunningWorker(t *testing.T) {
	for _, runs := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t)
			b.apply("1")
			w := b.rewindable()
			w.WorkersStopped = false
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			sign := func() {
				if _, err := b.store.Watermark(ctx, "c", yekbar.KeepForever); err != nil {
					t.Error(err)
				}
			}
			sign()
			if runs {
				time.AfterFunc(time.Minute, sign)
			}
			<-time.After(5 * time.Second)
			began := time.Now()
			err := b.run(recovering.PlanRewind(ctx, b.Operator, "c", w))
			took := time.Since(began)
			if runs {
				b.refused(err, "a worker of consumer", "Stop all its workers")
				return
			}
			b.want(err, "sign of life 5s ago", "t rewound from 3 to 1")
			if took > 70*time.Second {
				t.Errorf("it took %v", took)
			}
		})
	}
}

func TestRewindWithoutAClock(t *testing.T) {
	b := newBench(t)
	b.apply("1")
	w := b.rewindable()
	broken := errors.New("no clock")
	b.Now, w.WorkersStopped = func(context.Context) (time.Time, error) { return time.Time{}, broken }, false
	for _, b.DryRun = range []bool{true, false} {
		if err := b.run(recovering.PlanRewind(t.Context(), b.Operator, "c", w)); !errors.Is(err, broken) || b.said() != "" || len(b.recorded()) > 0 {
			t.Errorf("%v, and %d changes", err, len(b.recorded()))
		}
	}
}
