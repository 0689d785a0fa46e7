package storetest

import (
	"bytes"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func byHandChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a message that may have taken effect is replayed by ReplayAnyway only", run: replayAnyway[Tx], single: true},
		{name: "a message that was never decoded is replayed only with a new payload", run: replaysUndecoded[Tx], single: true},
		{name: "Restore brings back a discarded message", run: restores[Tx], single: true},
		{name: "outbox: Restore brings back a discarded message", run: outboxRestores[Tx], single: true},
		{name: "FindClaims finds claims by the message's ID alone", run: findsClaims[Tx], single: true},
		{name: "SeenAt says when a consumer's workers last wrote to the database", run: seesWorkers[Tx]},
	}
}

func replayAnyway[Tx any](e *env[Tx]) {
	s := e.backend
	for _, reason := range []string{yekbar.ReasonConflict, yekbar.ReasonBoundary, yekbar.ReasonBeyond} {
		e.bury(reason, func(h *yekbar.HeldMessage) { h.Reason = reason })
		e.refused("Replay of a message that is dead because of "+reason, yekbar.ErrMayRepeat, func() error {
			return s.Replay(e.ctx, suite, reason, storage.AnyVersion, []byte("new"), someone)
		})
		e.wantState(reason, yekbar.StateDead)
	}
	e.wantDue(10, time.Hour)
	e.wantActions()
	anyway := e.backend
	e.done("ReplayAnyway", func() error {
		return anyway.ReplayAnyway(e.ctx, suite, yekbar.ReasonConflict, storage.AnyVersion, nil, someone)
	})
	e.wantDue(10, time.Hour, yekbar.ReasonConflict)
	e.refused("ReplayAnyway of a message that was never held", yekbar.ErrNotHeld, func() error {
		return anyway.ReplayAnyway(e.ctx, suite, "m-1", storage.AnyVersion, nil, someone)
	})
	e.wantActions("replay " + yekbar.ReasonConflict)
}

// replaysUndecoded replays a message that has raw bytes only. Without a new
// payload the handler would get an empty message, and might apply it.
func replaysUndecoded[Tx any](e *env[Tx]) {
	s := e.backend
	e.bury("m-1", func(h *yekbar.HeldMessage) {
		h.Reason, h.Raw, h.Message = yekbar.ReasonUndecodable, []byte("raw"), yekbar.Message{}
	})
	replay := func(payload []byte) func() error {
		return func() error { return s.Replay(e.ctx, suite, "m-1", storage.AnyVersion, payload, someone) }
	}
	e.refused("Replay, without a payload, of a message that was never decoded", yekbar.ErrUndecoded, replay(nil))
	e.refused("ReplayAnyway, without a payload, of a message that was never decoded", yekbar.ErrUndecoded, func() error {
		return e.backend.ReplayAnyway(e.ctx, suite, "m-1", storage.AnyVersion, nil, someone)
	})
	e.wantState("m-1", yekbar.StateDead)
	e.done("Replay with a payload", replay([]byte("new")))
	if h := e.one("m-1"); h.State != yekbar.StateParked || string(h.Message.Payload) != "new" {
		e.Errorf("after Replay with the payload \"new\" the message is in state %s with the payload %q, want state %s and the new payload", h.State, h.Message.Payload, yekbar.StateParked)
	}
	e.wantActions("correct m-1", "replay m-1")
}

func restores[Tx any](e *env[Tx]) {
	s, r := e.backend, e.backend
	restore := func(id string) error { return r.Restore(e.ctx, suite, id, someone) }
	e.refused("Restore of an unknown message", yekbar.ErrNotDiscarded, func() error { return restore("m-1") })
	want := e.bury("m-1", ofKey("k"), func(h *yekbar.HeldMessage) {
		h.Raw = []byte("raw \x00\xff")
		h.Message.Payload = []byte("line\nline \x00\xff")
		h.Message.Header = yekbar.Header{{Name: "b", Value: []byte("\xff")}, {Name: "a", Value: nil}}
		h.Message.Time = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	})
	e.bury("m-2", ofKey("k"))
	before := e.one("m-1")
	e.refused("Restore of a held message", yekbar.ErrNotDiscarded, func() error { return restore("m-1") })

	for _, end := range []struct {
		name string
		do   func() error
	}{
		{"Discard", func() error { return s.Discard(e.ctx, suite, "m-1", storage.AnyVersion, someone) }},
		{"Forget", func() error { return s.Forget(e.ctx, suite, "m-1", someone) }},
	} {
		e.done(end.name, end.do)
		e.done("Restore after "+end.name, func() error { return restore("m-1") })
		after := e.one("m-1")
		e.wantWhole(after, want)
		if after.Position != before.Position || !after.At.Equal(before.At) {
			e.Errorf("after %s and Restore the message has position %d and time %v, want the earlier position %d and time %v", end.name, after.Position, after.At, before.Position, before.At)
		}
		e.wantState("m-1", yekbar.StateDead)
	}

	e.done("Discard", func() error { return s.Discard(e.ctx, suite, "m-2", storage.AnyVersion, someone) })
	e.done("Forget", func() error { return s.Forget(e.ctx, suite, "m-2", someone) })
	if !e.apply("m-2", e.adds("n")) {
		e.Error("a message whose claim was forgotten was treated as a duplicate, want it applied")
	}
	e.refused("Restore of a message that was delivered again and applied", yekbar.ErrNotDiscarded, func() error { return restore("m-2") })
	e.wantState("m-2", yekbar.StateApplied)

	e.park("m-3", time.Hour)
	e.done("Discard of a parked message", func() error { return s.Discard(e.ctx, suite, "m-3", storage.AnyVersion, someone) })
	e.done("Restore", func() error { return restore("m-3") })
	e.wantDue(10, time.Hour, "m-3")
	e.applyParked("m-3", "n")
	e.wantCounter("n", 2)
	e.wantActions("discard m-1", "restore m-1", "forget m-1", "restore m-1", "discard m-2", "forget m-2", "discard m-3", "restore m-3")
}

func outboxRestores[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	restore := func(id string) func() error {
		return func() error { return q.Restore(e.ctx, id, someone) }
	}
	first := letter("a-1", "a")
	first.Source, first.Header, first.Payload = "/shop", yekbar.Header{{Name: "b", Value: []byte("\xff\n")}}, []byte("\x00\n")
	e.mail("m-1", first, letter("a-2", "a"))
	e.refused("Restore of a waiting message", yekbar.ErrNotDiscarded, restore("a-1"))
	row := e.row("a-1", e.leased())
	e.done("Discard", func() error { return q.Discard(e.ctx, row.Position, storage.AnyVersion, someone) })
	e.wantWaiting("a-2")
	e.done("Restore", restore("a-1"))
	e.refused("the second Restore", yekbar.ErrNotDiscarded, restore("a-1"))
	e.refused("Restore of an unknown message", yekbar.ErrNotDiscarded, restore("a-3"))
	e.wantWaiting("a-2", "a-1")
	m := e.row("a-1", e.leased()).Message
	if m.Source != first.Source || m.Topic != first.Topic || m.OrderingKey != "a" || !bytes.Equal(m.Payload, first.Payload) || len(m.Header) != 1 || !bytes.Equal(m.Header[0].Value, first.Header[0].Value) {
		e.Errorf("the restored message is %+v, want the discarded %+v", m, first)
	}
	e.wantActionsOf("", "outbox-discard a-1", "outbox-restore a-1")
}

func findsClaims[Tx any](e *env[Tx]) {
	f := e.backend
	identity := func(source, id string) string {
		s, err := (&yekbar.Message{Source: source, ID: id}).Identity()
		if err != nil {
			e.Fatal(err)
		}
		return s
	}
	const spaced = "x 7%_" // ends like another ID, and has characters with a meaning in LIKE
	for _, id := range []string{
		"7", "17", identity("/shop", "7"), identity("/shop", "17"), "eu|7", "eu|/shop 7", identity("", spaced), identity("/shop", spaced), identity("/Ü", "ü|ü"),
	} {
		e.apply(id, e.adds("n"))
	}
	want := func(id string, ids ...string) {
		e.Helper()
		got := get(e, "FindClaims", func() ([]string, error) { return f.FindClaims(e.ctx, suite, id) })
		slices.Sort(ids)
		if !slices.Equal(got, ids) {
			e.Errorf("FindClaims(%q) returned %q, want %q", id, got, ids)
		}
	}
	want("7", "7", "/shop 7", "eu|7", "eu|/shop 7")
	want(spaced, " "+spaced, "/shop "+spaced)
	want("ü|ü", "/Ü ü|ü")
	want("7%_")
	want("shop 7")
	want("")
	e.bury("sha256:raw:1", func(h *yekbar.HeldMessage) { h.Message.ID = "17" })
	want("17", "17", "/shop 17", "sha256:raw:1")
}

func seesWorkers[Tx any](e *env[Tx]) {
	r, s := e.backend, e.backend
	e.done("SetPaused", func() error { return s.SetPaused(e.ctx, suite, true, someone) })
	if at := e.status(suite).SeenAt; !at.IsZero() {
		e.Errorf("SeenAt of a consumer that has never had a worker is %v, want the zero time", at)
	}
	seenAfter := func(what string, call func() error) {
		e.Helper()
		e.later(time.Hour)
		e.bury(what)
		now := e.one(what).At // by the database's clock
		e.done(what, call)
		if at := e.status(suite).SeenAt; at.Before(now) || at.After(now.Add(patience)) {
			e.Errorf("SeenAt is %v after a worker called %s, want %v", at, what, now)
		}
	}
	seenAfter("Watermark", func() error {
		_, err := r.Watermark(e.ctx, suite, yekbar.KeepForever)
		return err
	})
	seenAfter("SavePositions", func() error { return e.backend.SavePositions(e.ctx, suite, map[string]string{"p": "1"}) })
}
