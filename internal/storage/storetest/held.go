package storetest

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// someone is the operator who makes the checks' changes.
var someone = yekbar.Actor{Name: "someone", Reason: "because"}

// held returns a message for Hold. A parked one is due in an hour.
func held(id string, state yekbar.State, reason string) *yekbar.HeldMessage {
	h := &yekbar.HeldMessage{
		Consumer: suite, MessageID: id, State: state, Reason: reason, Fingerprint: fingerprintOf(id),
		Message: yekbar.Message{ID: id, Topic: "orders", Payload: []byte("payload of " + id)},
		Errors:  []string{"first error", "second error"}, Attempts: 2,
	}
	if state == yekbar.StateParked {
		h.Delay = time.Hour
	}
	return h
}

// hold calls Hold with retry. It returns false if Hold refused the message
// because it was applied.
func (e *env[Tx]) hold(s storage.Backend, h *yekbar.HeldMessage) bool {
	e.Helper()
	stored, err := retry(e.ctx, func() (bool, error) { return s.Hold(e.ctx, h, storage.AnyVersion) })
	if err != nil {
		e.Errorf("Hold of message %q as %s (reason %s) returned error %v, want none", h.MessageID, h.State, h.Reason, err)
	}
	return stored
}

// wantHold calls Hold, which must accept the message.
func (e *env[Tx]) wantHold(h *yekbar.HeldMessage) {
	e.Helper()
	if !e.hold(e.backend, h) {
		e.Errorf("Hold of message %q as %s returned false (already applied), want true: no delivery of it was applied", h.MessageID, h.State)
	}
}

// park holds a new message as parked.
func (e *env[Tx]) park(id string, delay time.Duration, change ...func(*yekbar.HeldMessage)) *yekbar.HeldMessage {
	e.Helper()
	return e.holdNew(id, yekbar.StateParked, yekbar.ReasonDelayed, append(change, func(h *yekbar.HeldMessage) { h.Delay = delay })...)
}

// bury holds a new message as dead.
func (e *env[Tx]) bury(id string, change ...func(*yekbar.HeldMessage)) *yekbar.HeldMessage {
	e.Helper()
	return e.holdNew(id, yekbar.StateDead, yekbar.ReasonPermanent, change...)
}

func (e *env[Tx]) holdNew(id string, state yekbar.State, reason string, change ...func(*yekbar.HeldMessage)) *yekbar.HeldMessage {
	e.Helper()
	h := held(id, state, reason)
	for _, c := range change {
		c(h)
	}
	if !e.hold(e.backend, h) {
		e.Fatalf("Hold of the new message %q returned false (already applied), want true", id)
	}
	return h
}

// ofKey gives a held message an ordering key whose order must be kept.
func ofKey(key string) func(*yekbar.HeldMessage) {
	return func(h *yekbar.HeldMessage) { h.Ordered, h.Message.OrderingKey = true, key }
}

// take calls TakeDue.
func (e *env[Tx]) take(limit int, lease time.Duration) []*yekbar.HeldMessage {
	e.Helper()
	return get(e, "TakeDue", func() ([]*yekbar.HeldMessage, error) { return e.backend.TakeDue(e.ctx, suite, limit, lease) })
}

// takeOne calls TakeDue, which must return one message.
func (e *env[Tx]) takeOne() *yekbar.HeldMessage {
	e.Helper()
	hs := e.take(10, 10*time.Hour)
	if len(hs) != 1 {
		e.Fatalf("TakeDue returned %d messages, want 1", len(hs))
	}
	return hs[0]
}

// due calls TakeDue and returns the messages' IDs in its order.
func (e *env[Tx]) due(limit int, lease time.Duration) []string {
	e.Helper()
	hs := e.take(limit, lease)
	if len(hs) > limit {
		e.Errorf("TakeDue with limit %d returned %d messages", limit, len(hs))
	}
	ids := make([]string, len(hs))
	for i, h := range hs {
		ids[i] = h.MessageID
		if h.Consumer != suite || h.State != yekbar.StateParked {
			e.Errorf("TakeDue returned message %q of consumer %q in state %s, want consumer %q and state %s", h.MessageID, h.Consumer, h.State, suite, yekbar.StateParked)
		}
	}
	return ids
}

func (e *env[Tx]) wantDue(limit int, lease time.Duration, want ...string) {
	e.Helper()
	if got := e.due(limit, lease); !slices.Equal(got, want) {
		e.Errorf("TakeDue returned the messages %q, want %q", got, want)
	}
}

// parkedClaim returns the claim with which a worker applies a parked message.
func parkedClaim(id string) yekbar.Claim {
	c := claim(id)
	c.FromParked = true
	return c
}

// applyParked applies a parked message.
func (e *env[Tx]) applyParked(id, key string) {
	e.Helper()
	got, err := e.tryParked(id, key)
	if err != nil || !got.Fresh {
		e.Fatalf("Attempt for the parked message %q returned %s, want a fresh claim", id, answer([]yekbar.Claimed{got}, err))
	}
}

// tryParked calls Attempt for a message that should be parked.
func (e *env[Tx]) tryParked(id, key string) (yekbar.Claimed, error) {
	got, err := e.settle([]yekbar.Claim{parkedClaim(id)}, e.adds(key))
	if err != nil {
		return yekbar.Claimed{}, err
	}
	return got[0], nil
}

// wantState delivers a message that has a claim. It must be a duplicate in this
// state.
func (e *env[Tx]) wantState(id string, want yekbar.State) {
	e.Helper()
	got, err := e.settle(claimsOf(id), e.adds("unwanted"))
	if err != nil || got[0].Fresh || got[0].State != want {
		e.Errorf("a delivery of %q returned %s, want a duplicate in state %q", id, answer(got, err), want)
		return
	}
	if !bytes.Equal(got[0].Fingerprint, fingerprintOf(id)) {
		e.Errorf("a delivery of %q returned the fingerprint %x, want the stored %x", id, got[0].Fingerprint, fingerprintOf(id))
	}
	e.wantCounter("unwanted", 0)
}

// list collects what OperatorStore.Held returns.
func (e *env[Tx]) list(f yekbar.HeldFilter) []*yekbar.HeldMessage {
	e.Helper()
	s := e.backend
	return get(e, "OperatorStore.Held", func() (all []*yekbar.HeldMessage, _ error) {
		for h, err := range s.Held(e.ctx, f) {
			if err != nil {
				return nil, err
			}
			all = append(all, h)
		}
		return all, nil
	})
}

// one returns the held message with this ID.
func (e *env[Tx]) one(id string) *yekbar.HeldMessage {
	e.Helper()
	hs := e.list(yekbar.HeldFilter{Consumer: suite, MessageID: id})
	if len(hs) != 1 {
		e.Fatalf("OperatorStore.Held returned %d messages with the ID %q, want 1", len(hs), id)
	}
	return hs[0]
}

// wantWhole checks that a held message is unchanged since it was given to Hold.
func (e *env[Tx]) wantWhole(got, want *yekbar.HeldMessage) {
	e.Helper()
	g, w := got.Message, want.Message
	differ := func(what string, got, w any) {
		e.Errorf("the held message %q came back with %s %.80q, want %.80q", want.MessageID, what, got, w)
	}
	for _, f := range []struct{ what, got, want string }{
		{"consumer", got.Consumer, want.Consumer}, {"message ID", got.MessageID, want.MessageID},
		{"state", string(got.State), string(want.State)}, {"reason", got.Reason, want.Reason},
		{"ID", g.ID, w.ID}, {"source", g.Source, w.Source}, {"type", g.Type, w.Type}, {"subject", g.Subject, w.Subject},
		{"topic", g.Topic, w.Topic}, {"ordering key", g.OrderingKey, w.OrderingKey}, {"fingerprint", string(got.Fingerprint), string(want.Fingerprint)},
		{"payload", string(g.Payload), string(w.Payload)}, {"raw bytes", string(got.Raw), string(want.Raw)},
	} {
		if f.got != f.want {
			differ(f.what, f.got, f.want)
		}
	}
	if (g.Payload == nil) != (w.Payload == nil) || (got.Raw == nil) != (want.Raw == nil) {
		e.Errorf("the held message %q came back with a nil payload: %v, nil raw bytes: %v; want %v and %v (empty is not nil)",
			want.MessageID, g.Payload == nil, got.Raw == nil, w.Payload == nil, want.Raw == nil)
	}
	if !g.Time.Equal(w.Time) {
		differ("time", g.Time.String(), w.Time.String())
	}
	if !slices.EqualFunc(g.Header, w.Header, func(a, b yekbar.HeaderField) bool { return a.Name == b.Name && bytes.Equal(a.Value, b.Value) }) {
		differ("headers", g.Header, w.Header)
	}
	// People read the error texts. The store may replace bytes that are not UTF-8.
	if !slices.EqualFunc(got.Errors, want.Errors, func(a, b string) bool { return string([]rune(a)) == string([]rune(b)) }) {
		differ("errors", got.Errors, want.Errors)
	}
	if got.Attempts != want.Attempts || got.Ordered != want.Ordered {
		e.Errorf("the held message %q came back with %d attempts and ordered %v, want %d and %v", want.MessageID, got.Attempts, got.Ordered, want.Attempts, want.Ordered)
	}
	if got.At.IsZero() || got.Position <= 0 || got.Due.IsZero() != (want.State == yekbar.StateDead) {
		e.Errorf("the held message %q came back with At %v, Position %d and Due %v; want a time, a positive number, and a due time only if it is parked", want.MessageID, got.At, got.Position, got.Due)
	}
}

// numbered returns n IDs in sorted order.
func numbered(prefix string, n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprintf("%s-%02d", prefix, i)
	}
	return ids
}
