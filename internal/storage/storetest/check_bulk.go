package storetest

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func bulkChecks[Tx any]() []check[Tx] {
	return []check[Tx]{{name: "many messages are made due, discarded and restored as each one is", run: changeMany[Tx], single: true}}
}

func changeMany[Tx any](e *env[Tx]) {
	s := e.backend
	// The store may leave out any message, so one does the rest.
	change := func(what string, want []string, many func() ([]string, error), one func(id string) error) {
		e.Helper()
		got := get(e, what, many)
		for _, id := range got {
			if !slices.Contains(want, id) {
				e.Errorf("%s changed message %q, want only %q", what, id, want)
			}
		}
		for _, id := range want {
			if !slices.Contains(got, id) {
				e.done(what+" of one", func() error { return one(id) })
			}
		}
	}
	whole := []*yekbar.HeldMessage{e.bury("a", ofKey("k")), e.bury("b", func(h *yekbar.HeldMessage) { h.Message.Payload = nil })}
	e.bury("changed")
	e.park("parked", time.Hour)
	before := e.bulk("", 0, "a", "b", "changed", "parked").Messages
	e.done("Replay", func() error { return e.backend.Replay(e.ctx, suite, "changed", storage.AnyVersion, nil, someone) })

	change("MakeDueMany", []string{"parked"}, func() ([]string, error) { return s.MakeDueMany(e.ctx, suite, before, someone) },
		func(id string) error { return e.backend.MakeDue(e.ctx, suite, id, storage.AnyVersion, someone) })
	if due := e.due(10, time.Hour); !slices.Contains(due, "parked") {
		e.Errorf("after MakeDueMany the due messages are %q, want the parked one among them", due)
	}
	change("DiscardMany", []string{"a", "b", "parked"}, func() ([]string, error) { return s.DiscardMany(e.ctx, suite, before, someone) },
		func(id string) error { return e.backend.Discard(e.ctx, suite, id, storage.AnyVersion, someone) })
	e.wantHeld(1)
	e.wantState("parked", yekbar.StateDead)
	change("RestoreMany", []string{"a", "b", "parked"},
		func() ([]string, error) {
			return s.RestoreMany(e.ctx, suite, []string{"a", "b", "changed", "parked", "nobody"}, someone)
		},
		func(id string) error { return e.backend.Restore(e.ctx, suite, id, someone) })
	e.wantState("parked", yekbar.StateParked)
	for _, want := range whole {
		got := e.one(want.MessageID)
		e.wantWhole(got, want)
		if storage.HoldVersion(got) != before[want.MessageID] {
			e.Errorf("a restored message is %q, want %q as before", storage.HoldVersion(got), before[want.MessageID])
		}
		if log := e.audit(yekbar.AuditFilter{Consumer: suite, MessageID: want.MessageID}); len(log) != 2 || log[0].Action != "restore" || !slices.Equal(log[1].Errors, want.Errors) {
			e.Errorf("the audit log has %d entries about %q, want its discard, with its errors, and its restore", len(log), want.MessageID)
		}
	}
}
