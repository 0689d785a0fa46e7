package worker_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// TestReassignedKeys moves an ordering key from another process to this worker.
// The other process has parked the key's first message. Later ones must wait.
func TestReassignedKeys(t *testing.T) {
	prove(t, []guarantee{
		{"the source reports that keys have moved", func(t *testing.T, twin bool) error {
			source := func(m *reassigningSource) broker.Source { return m }
			return parkedByOtherProcess(t, source, worker.Config{}, !twin)
		}},
		{"the source can't tell whether keys have moved", func(t *testing.T, twin bool) error {
			source := func(m *reassigningSource) broker.Source { return m.Source }
			return parkedByOtherProcess(t, source, worker.Config{SingleProcess: twin}, false)
		}},
		{"Health reports that the held keys can't be read", func(t *testing.T, twin bool) error {
			l := newLab(t, withKeyAffinity)
			db := &database{Store: l.store, killed: new(atomic.Bool)}
			consumer, err := yekbar.NewConsumer("inventory", db, applyAll, yekbar.Config{})
			if err != nil {
				return err
			}
			source := &reassigningSource{Source: l.broker.Source(topic)}
			w, stop := startWorker(t, source, consumer, worker.Config{})
			runFor(10 * time.Second)
			db.down.Store(!twin)
			source.assignments.Add(1)
			publish(t, l.broker, keyMessages("A", 1)...)
			runFor(10 * time.Second)
			unhealthy := w.Health()
			db.down.Store(false)
			runFor(time.Minute)
			if unhealthy == nil || w.Health() != nil {
				err = fmt.Errorf("Health returned %v during the outage and %v after it", unhealthy, w.Health()) //nolint:errorlint // the errors are shown, not wrapped
			}
			return errors.Join(err, stop(), l.appliedOnce("A-1"))
		}},
		{"the first message is held just after the worker read the held keys", func(t *testing.T, twin bool) error {
			for _, held := range []*yekbar.HeldMessage{
				{State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Delay: time.Minute},
				{State: yekbar.StateDead, Reason: yekbar.ReasonPermanent},
			} {
				l := newLab(t, withKeyAffinity)
				var calls callLog
				store := &hookedStore{Store: l.store}
				consumer, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
					calls.add(m)
					return apply(tx, m)
				}, yekbar.Config{})
				if err != nil {
					return err
				}
				p := worker.Processor(consumer)
				if twin {
					p = hidesState{p}
				}
				source := &reassigningSource{Source: l.broker.Source(topic)}
				_, stop := startWorker(t, source, p, worker.Config{Order: worker.ByKey, DeadKeys: worker.HoldKey})
				runFor(10 * time.Second)
				ms := keyMessages("A", 4)
				held.Consumer, held.MessageID, held.Message, held.Ordered, held.Attempts = "inventory", "A-1", *ms[0], true, 1
				take := func() { _, err = l.store.Hold(context.WithoutCancel(t.Context()), held, storage.AnyVersion) }
				store.afterHeldKeys.Store(&take)
				source.assignments.Add(1)
				publish(t, l.broker, ms...)
				runFor(30 * time.Second)
				if n := calls.total(); n > 0 {
					err = errors.Join(err, errors.New("later messages overtook the first one: "+calls.ofKey("A")))
				}
				if held.State == yekbar.StateDead {
					err = errors.Join(err, l.store.Replay(t.Context(), "inventory", "A-1", storage.AnyVersion, nil, operator))
				}
				runFor(3 * time.Minute)
				if err := errors.Join(err, stop(), checkOrder(&calls, "A", 4)); err != nil {
					return err
				}
			}
			return nil
		}},
	})
}

// parkedByOtherProcess parks the first message of a key as another process would,
// then delivers the second one to a worker. visible returns the part of the source
// that the worker sees. reported says whether the source reports that keys have
// moved.
func parkedByOtherProcess(t *testing.T, visible func(*reassigningSource) broker.Source, c worker.Config, reported bool) error {
	t.Helper()
	l := newLab(t, withKeyAffinity)
	var calls callLog
	consumer, err := yekbar.NewConsumer("inventory", l.store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		calls.add(m)
		return apply(tx, m)
	}, yekbar.Config{})
	if err != nil {
		return err
	}
	source := &reassigningSource{Source: l.broker.Source(topic)}
	_, stop := startWorker(t, visible(source), consumer, c)
	runFor(10 * time.Second)
	ms := keyMessages("A", 2)
	_, err = l.store.Hold(t.Context(), &yekbar.HeldMessage{
		Consumer: "inventory", MessageID: "A-1", Message: *ms[0], State: yekbar.StateParked,
		Reason: yekbar.ReasonDelayed, Delay: time.Minute, Ordered: true, Attempts: 1,
	}, storage.AnyVersion)
	if err != nil {
		return errors.Join(err, stop())
	}
	if reported {
		source.assignments.Add(1)
	}
	publish(t, l.broker, ms[1])
	runFor(3 * time.Minute)
	return errors.Join(stop(), checkOrder(&calls, "A", 2))
}

// A reassigningSource reports that keys have moved when the test raises
// assignments.
type reassigningSource struct {
	broker.Source
	assignments atomic.Uint64
}

func (*reassigningSource) Unwrap() any { return nil }

func (m *reassigningSource) Assignments() uint64 { return m.assignments.Load() }

// A hookedStore calls afterHeldKeys once, when it has read the held keys but not
// yet returned them.
type hookedStore struct {
	*memtest.Store
	afterHeldKeys atomic.Pointer[func()]
}

func (l *hookedStore) HeldKeys(ctx context.Context, consumer string, filter storage.KeyFilter) ([]string, error) {
	keys, err := l.Store.HeldKeys(ctx, consumer, filter)
	if then := l.afterHeldKeys.Swap(nil); then != nil {
		(*then)()
	}
	return keys, err
}

// hidesState is a consumer that reports every duplicate as applied, also if its
// first copy is parked or dead.
type hidesState struct{ worker.Processor }

func (b hidesState) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	r, err := b.Processor.Process(ctx, m)
	r.State = yekbar.StateApplied
	return r, err
}
