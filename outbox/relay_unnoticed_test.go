package outbox_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

// A lateWake is a queue whose first Wake gets no answer, and takes effect later.
type lateWake struct {
	outboxtable.Queue
	calls   int
	isTime  func() bool
	arrived func() // called once
}

func (q *lateWake) Wake(ctx context.Context, lanes []outboxtable.Lane) (outboxtable.Woken, error) {
	if q.calls++; q.calls == 1 {
		return outboxtable.Woken{}, yekbar.ErrCommitUnknown
	}
	woken, err := q.Queue.Wake(ctx, lanes)
	if q.arrived != nil && q.isTime() {
		q.arrived()
		q.arrived, woken = nil, outboxtable.Woken{} // the late one has released the rows
	}
	return woken, err
}

// TestWakeArrivesLate releases a key without the relay learning of it. A new row of that key
// must not pass the released ones.
func TestWakeArrivesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p, refusal := newLab(t), &recorder{}, errors.New("refused")
		p.answer = func(*yekbar.Message) (err error) {
			err, refusal = refusal, nil
			return err
		}
		defer l.relayOver(l.storeWith(&lateWake{
			Queue:  l.store.OutboxQueue(),
			isTime: func() bool { return len(p.payloads()) > 0 && l.stats().HeldKeys == 0 },
			arrived: func() {
				tx := l.begin()
				l.to(tx, "a", "new")
				l.commit(tx)
			},
		}), p, outbox.RelayConfig{})()
		pass(time.Second)
		l.add("a", "a")
		l.drain(time.Hour)
		l.want(p.payloads(), "1", "2", "new")
	})
}

// A changingQueue is a queue in which something happens just before some calls.
type changingQueue struct {
	outboxtable.Queue
	before func(call string, after int64) error
}

func (q changingQueue) Wake(ctx context.Context, lanes []outboxtable.Lane) (outboxtable.Woken, error) {
	if err := q.before("wake", 0); err != nil {
		return outboxtable.Woken{}, err
	}
	return q.Queue.Wake(ctx, lanes)
}

func (q changingQueue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, _ int) (outboxtable.Page, error) {
	err := q.before("list", after)
	p, listErr := q.Queue.Next(ctx, lanes, after, 2)
	return p, errors.Join(err, listErr)
}

func (q changingQueue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, _ int) (outboxtable.Page, error) {
	err := q.before("list", after)
	p, listErr := q.Queue.NextComplete(ctx, lanes, after, last, 2)
	return p, errors.Join(err, listErr)
}

func (q changingQueue) Read(ctx context.Context, listed []*outboxtable.Row) ([]*outboxtable.Row, error) {
	err := q.before("read", listed[0].Position)
	rows, readErr := q.Queue.Read(ctx, listed)
	return rows, errors.Join(err, readErr)
}

// TestAKeyChangesUnnoticed holds or releases a key between two calls of the relay.
func TestAKeyChangesUnnoticed(t *testing.T) {
	lane := outboxtable.Lane{Number: outboxtable.LaneOf(&yekbar.Message{OrderingKey: "a"}), Token: 1}
	hold := func(q outboxtable.Queue, d time.Duration) error { // the first row
		rows, err := q.Read(t.Context(), []*outboxtable.Row{{Position: 1, Lane: lane}})
		if err == nil {
			_, err = q.Settle(t.Context(), []outboxtable.Settled{{Row: rows[0], Hold: true, Next: d}}, false)
		}
		return err
	}
	run := func(name string, want []string, script func(l *lab, q outboxtable.Queue, call string, at int64) error) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, p := newLab(t), &recorder{}
				q := l.store.OutboxQueue()
				before := func(call string, at int64) error { return script(l, q, call, at) }
				defer l.relayOver(l.storeWith(changingQueue{q, before}), p, outbox.RelayConfig{})()
				pass(time.Second)
				l.add("a", "a", "a", "a")
				l.drain(time.Hour)
				l.want(p.payloads(), want...)
			})
		})
	}
	step := 0
	run("a listed row is held before it is read", []string{"1", "2", "3", "4"}, func(_ *lab, q outboxtable.Queue, call string, _ int64) error {
		if call != "read" || step > 0 {
			return nil
		}
		step++
		return hold(q, time.Minute)
	})
	step = 0
	run("a late Wake arrives between two pages of the backlog", []string{"2", "3", "4"}, func(l *lab, q outboxtable.Queue, call string, at int64) (err error) {
		switch {
		case step == 0 && call == "list" && l.stats().Waiting > 0:
			step, err = 1, hold(q, time.Hour)
		case step == 1 && call == "wake":
			step, err = 2, yekbar.ErrCommitUnknown
		case step == 2 && call == "list" && at == 0:
			step = 3
		case step == 3 && call == "list" && at > 0:
			step, err = 4, q.Discard(t.Context(), 1, storage.AnyVersion, yekbar.Actor{Name: "test", Reason: "test"})
			if err == nil {
				_, err = q.Wake(t.Context(), []outboxtable.Lane{lane})
			}
		}
		return err
	})
}

// A slowAnswers queue answers Settle long after its COMMIT. Its slow lists make rechecks rare.
type slowAnswers struct {
	outboxtable.Queue
}

func (q slowAnswers) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	<-time.After(time.Second)
	return q.Queue.Next(ctx, lanes, after, limit)
}

func (q slowAnswers) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	<-time.After(time.Second)
	return q.Queue.NextComplete(ctx, lanes, after, last, limit)
}

func (q slowAnswers) Settle(ctx context.Context, settled []outboxtable.Settled, keep bool) (int, error) {
	lost, err := q.Queue.Settle(ctx, settled, keep)
	<-time.After(4 * time.Second)
	return lost, err
}

// Wake releases a refused message while the relay still waits for the answer of Settle.
func TestARetryThatIsDueEarlyWaitsForNoRecheck(t *testing.T) {
	for _, key := range []string{"", "k"} {
		synctest.Test(t, func(t *testing.T) {
			const attempts = 8
			l, last := newLab(t), time.Now()
			p := &scripted{publish: func(_ context.Context, call int, _ []*yekbar.Message) error {
				if waited := time.Since(last); waited > 10*time.Second {
					t.Errorf("key %q: attempt %d came after %v, want at most 10s", key, call, waited)
				}
				last = time.Now()
				if call < attempts {
					return errors.New("refused")
				}
				return nil
			}}
			l.add(key)
			config := outbox.RelayConfig{MaxAttempts: attempts, Backoff: yekbar.Backoff{Min: time.Second, Max: time.Second}}
			defer l.relayOver(l.storeWith(slowAnswers{l.store.OutboxQueue()}), p, config)()
			l.drain(time.Hour)
			if n := len(p.made()); n != attempts {
				t.Errorf("key %q: %d attempts, want %d", key, n, attempts)
			}
		})
	}
}
