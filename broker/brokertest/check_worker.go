package brokertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// workerChecks run a worker with the adapter and a database in memory.
var workerChecks = []check{
	{name: "messages that always fail become dead, and the others are applied", lease: true, run: alwaysFailing},
	{name: "a message without an ID, or that can't be decoded, becomes dead unchanged", lease: true, run: unusableHeld},
	{name: "a message stays unchanged when it is given back, held and replayed", lease: true, run: unchangedWhenHeld},
	{name: "a dead message that the database can't hold stays in the broker", lease: true, run: holdFails},
	{name: "a key waits for a message that another process has parked", needs: needAffinity, lease: true, run: keyWaits},
}

var errHandler = errors.New("brokertest: the handler fails")

// alwaysFailing has messages that always fail at the beginning, in the middle and
// at the end of the subscription. The worker is stopped halfway, and another one
// continues.
func alwaysFailing(e *env) {
	ids := e.publishKeyed(9)
	bad := []string{"m-1", "m-5", "m-9"}
	good := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(bad, id) })
	db := newDatabase()
	var handled atomic.Int64
	var restarted atomic.Bool
	h := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if slices.Contains(bad, m.ID) {
			return errHandler
		}
		if handled.Add(1) > 3 && !restarted.Load() {
			<-ctx.Done() // the first worker gets no further
			return ctx.Err()
		}
		return apply(tx, m)
	}
	oneByOne := func(c *worker.Config) { c.Concurrency, c.Prefetch, c.MaxAttempts = 1, 9, 2 }
	first := e.startWorker(e.sources[0], db, h, oneByOne)
	first.until("three messages are acknowledged", func(s worker.Stats) bool { return s.Acked >= 3 })
	first.end()
	restarted.Store(true)
	second := e.startWorker(e.source(), db, h, oneByOne)
	second.until("the three failing messages are dead and the others are applied", func(worker.Stats) bool {
		held := db.held(e)
		parked := slices.ContainsFunc(held, func(h *yekbar.HeldMessage) bool { return h.State == yekbar.StateParked })
		return len(held) == len(bad) && !parked && !slices.ContainsFunc(good, func(id string) bool { return db.effects(id) == 0 })
	})
	second.end()
	e.wantAppliedOnce(db, good...)
	for _, h := range db.held(e) {
		if !slices.Contains(bad, h.MessageID) || h.State != yekbar.StateDead || h.Reason != yekbar.ReasonAttempts || h.Attempts != 2 {
			e.fail("message %q is held as %s (reason %s) after %d attempts; want only %q, dead with reason %s after 2 attempts", h.MessageID, h.State, h.Reason, h.Attempts, bad, yekbar.ReasonAttempts)
		}
	}
	e.wantAllAcknowledged()
}

func unusableHeld(e *env) {
	var undecodable []byte
	if e.f.PublishUndecodable != nil {
		var err error
		undecodable, err = e.f.PublishUndecodable(e.ctx)
		e.must(err, "Fixture.PublishUndecodable")
	}
	withoutID := &yekbar.Message{Payload: []byte("\x00\xffpayload")}
	withoutID.Header.Add("Trace", "a")
	withoutID.Header.Add("Trace", "b")
	e.publish(withoutID, &yekbar.Message{ID: "m-1", Payload: []byte("x")})
	want := 1
	if undecodable != nil {
		want++
	}
	db := newDatabase()
	w := e.startWorker(e.sources[0], db, applyAlways, nil)
	w.until("the unusable messages are held, m-1 is applied, and all are acknowledged", func(s worker.Stats) bool {
		return len(db.held(e)) == want && db.effects("m-1") == 1 && s.Acked == int64(want)+1
	})
	w.end()
	for _, h := range db.held(e) {
		if h.State != yekbar.StateDead || len(h.Errors) == 0 {
			e.fail("an unusable message is held as %s with the errors %q, want it dead with an error", h.State, h.Errors)
		}
		if !slices.ContainsFunc(w.received.list(), func(d received) bool { return bytes.Equal(d.raw, h.Raw) }) {
			e.fail("an unusable message (reason %s) is held with the raw bytes %q, want those of a delivery", h.Reason, h.Raw)
		}
		switch h.Reason {
		case yekbar.ReasonUndecodable:
			if !bytes.Contains(h.Raw, undecodable) {
				e.fail("the undecodable message is held with the raw bytes %q, want some that contain the published %q", h.Raw, undecodable)
			}
		case yekbar.ReasonIdentity:
			e.wantContent(withoutID, &h.Message, "the held message without an ID")
		default:
			e.fail("an unusable message is held with the reason %s, want %s or %s", h.Reason, yekbar.ReasonUndecodable, yekbar.ReasonIdentity)
		}
	}
	e.wantAllAcknowledged()
}

// wantContent compares the payload and the published headers. what names got.
func (e *env) wantContent(want, got *yekbar.Message, what string) {
	if !bytes.Equal(want.Payload, got.Payload) {
		e.fail("%s has the payload %q, want %q", what, got.Payload, want.Payload)
	}
	e.wantHeaders(want, got, what)
}

func unchangedWhenHeld(e *env) {
	m := &yekbar.Message{ID: "m-1", Source: "/shop", Type: "order.placed", Subject: "ART 7", OrderingKey: "kéy", Payload: []byte("\x00\xff\r\n")}
	for i, v := range append([][]byte{[]byte("a"), {}, []byte("b c"), []byte("a")}, e.f.HeaderValues...) {
		m.Header = append(m.Header, yekbar.HeaderField{Name: fmt.Sprintf("Trace-%d", i/2), Value: v})
	}
	e.publish(m)
	first := e.one()
	want := e.decode(first)
	e.wantContent(m, want, "the first delivery")
	e.must(first.Nack(e.ctx, 0), "Nack")

	db := newDatabase()
	var mu sync.Mutex
	var handled []*yekbar.Message
	w := e.startWorker(e.sources[0], db, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		mu.Lock()
		defer mu.Unlock()
		handled = append(handled, m)
		if len(handled) == 1 {
			return yekbar.Permanent(errHandler)
		}
		return apply(tx, m)
	}, nil)
	w.until("the message is dead and acknowledged", func(s worker.Stats) bool { return s.SetAside == 1 && s.Acked == 1 })
	held := db.held(e)[0]
	e.must(db.Replay(e.ctx, consumer, held.MessageID, storage.AnyVersion, nil, yekbar.Actor{Name: "suite", Reason: "again"}), "Replay")
	w.until("the replayed message is applied", func(worker.Stats) bool { return db.effects("m-1") == 1 })
	w.end()
	mu.Lock()
	defer mu.Unlock()
	for what, got := range map[string]*yekbar.Message{
		"the message after Nack": handled[0], "the held message": &held.Message, "the replayed message": handled[1],
	} {
		e.wantContent(m, got, what)
		if have, want := e.lastingHeaders(got), e.lastingHeaders(want); !slices.EqualFunc(have, want, equalFields) {
			e.fail("%s has the headers %q, want those of the first delivery, %q", what, have, want)
		}
		if !sameFields(got, want) || got.ID != want.ID || got.Topic != want.Topic {
			e.fail("%s is %+v, want the fields of the first delivery, %+v", what, got, want)
		}
	}
	e.wantAllAcknowledged()
}

func equalFields(a, b yekbar.HeaderField) bool {
	return a.Name == b.Name && bytes.Equal(a.Value, b.Value)
}

// lastingHeaders returns the headers that are the same in every delivery of a message.
func (e *env) lastingHeaders(m *yekbar.Message) yekbar.Header {
	return slices.DeleteFunc(slices.Clone(m.Header), func(f yekbar.HeaderField) bool { return slices.Contains(e.f.AnewHeaders, f.Name) })
}

// holdFails lets the database refuse a dead message. The worker must not acknowledge it.
func holdFails(e *env) {
	e.publishNumbered(1)
	db := newDatabase()
	h := func(context.Context, *memstore.Tx, *yekbar.Message) error { return yekbar.Permanent(errHandler) }
	refused := errors.New("too large")
	db.holdFail.Store(&refused)
	first := e.startWorker(e.sources[0], db, h, nil)
	first.until("the database has refused the dead message twice", func(worker.Stats) bool { return db.holds.Load() >= 2 })
	before := db.holds.Load()
	unreachable := fmt.Errorf("%w: connection refused", yekbar.ErrUnavailable)
	db.holdFail.Store(&unreachable)
	first.until("the worker has tried again while the database was unreachable", func(worker.Stats) bool { return db.holds.Load() > before+1 })
	if n := first.worker.Stats().Acked; n > 0 || first.worker.Health() == nil {
		e.fail("the database did not hold the dead message, and the worker has acknowledged %d messages with Health %v; want none and an error", n, first.worker.Health())
	}
	first.end()
	db.holdFail.Store(nil)
	second := e.startWorker(e.source(), db, h, nil)
	second.until("the message is dead and acknowledged", func(s worker.Stats) bool { return s.SetAside == 1 && s.Acked == 1 })
	second.end()
	held := db.held(e)
	if len(held) != 1 {
		e.fail("%d messages are held, want one", len(held))
	}
	if h := held[0]; h.MessageID != "m-1" || h.State != yekbar.StateDead {
		e.fail("message %q is held as %s, want \"m-1\" as %s", h.MessageID, h.State, yekbar.StateDead)
	}
	e.wantAllAcknowledged()
}

// A blockedSource waits in Receive until release is closed.
type blockedSource struct {
	broker.Source
	asked   chan struct{} // closed at the first Receive
	release chan struct{}
	once    sync.Once
}

func (s *blockedSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	s.once.Do(func() { close(s.asked) })
	select {
	case <-s.release:
		return s.Source.Receive(ctx, limit)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// outdatedKeys is a database whose HeldKeys returns nothing until release is
// closed, as if the worker had read the keys just before the first one was held.
type outdatedKeys struct {
	*database
	release chan struct{}
}

func (d outdatedKeys) HeldKeys(ctx context.Context, consumer string, filter storage.KeyFilter) ([]string, error) {
	select {
	case <-d.release:
		return d.database.HeldKeys(ctx, consumer, filter)
	default:
		return nil, nil
	}
}

// keyWaits lets one worker park the first message of each key. Another worker,
// which started earlier, gets the second messages. It must notice that the keys are
// held.
func keyWaits(e *env) {
	const keys = 4
	db := newDatabase()
	h := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if m.ID[0] == 'a' {
			return yekbar.RetryAfter(errHandler, time.Hour)
		}
		return apply(tx, m)
	}
	publish := func(prefix string) (ids []string) {
		for i := range keys {
			id := prefix + strconv.Itoa(i)
			e.publish(&yekbar.Message{ID: id, OrderingKey: "k-" + strconv.Itoa(i), Payload: []byte("x")})
			ids = append(ids, id)
		}
		return ids
	}
	s := &blockedSource{Source: e.sources[0], asked: make(chan struct{}), release: make(chan struct{})}
	early := e.startWorker(reassigned(s, s.Source), outdatedKeys{db, s.release}, h, nil)
	select { // until the worker has read the held keys, of which there are none
	case <-s.asked:
	case <-time.After(e.patience()):
		e.fail("the worker has not called Receive within %v", e.patience())
	}
	parking := e.startWorker(e.source(), db, h, nil)
	publish("a")
	parking.until("the first message of each key is parked", func(s worker.Stats) bool { return s.Parked == keys && s.Acked == keys })
	parking.end()
	later := publish("b")
	close(s.release)
	early.until("the second message of each key is acknowledged", func(s worker.Stats) bool { return s.Acked >= keys })
	early.end()
	for _, id := range later {
		if db.effects(id) > 0 {
			e.fail("message %q was applied although an earlier message of its key is parked; want it to wait", id)
		}
	}
	if n := len(db.held(e)); n != 2*keys {
		e.fail("%d messages are held, want both messages of all %d keys", n, keys)
	}
	e.wantAllAcknowledged()
}
