package storetest

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func publicChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "the store's own methods for operators reach its backend", run: publicMethods[Tx], single: true},
	}
}

// publicMethods checks the methods of the type that users get. The other checks call the backend,
// so they would miss an argument that is lost on the way.
func publicMethods[Tx any](e *env[Tx]) {
	s, ok := yekbar.Find[yekbar.OperatorStore](e.Store)
	if !ok {
		e.Fatalf("a %T is no yekbar.OperatorStore; want the store in the type that its users get", e.Store)
	}

	publicChanges(e, s)
	publicPause(e, s)
	publicReads(e, s)
}

func publicChanges[Tx any](e *env[Tx], s yekbar.OperatorStore) {
	e.bury("replayed")
	e.done("Replay", func() error { return s.Replay(e.ctx, suite, "replayed", []byte("corrected"), someone) })
	if got := e.one("replayed").Message.Payload; string(got) != "corrected" {
		e.Errorf("the replayed message has the payload %q, want the corrected one", got)
	}
	e.wantDue(10, time.Hour, "replayed")

	e.park("hurried", time.Hour)
	e.done("MakeDue", func() error { return s.MakeDue(e.ctx, suite, "hurried", someone) })
	e.wantDue(10, time.Hour, "hurried")

	e.bury("discarded")
	e.done("Discard", func() error { return s.Discard(e.ctx, suite, "discarded", someone) })
	e.wantState("discarded", yekbar.StateDead)
	e.wantHeld(2)

	e.apply("forgotten", e.adds("n"))
	e.done("Forget", func() error { return s.Forget(e.ctx, suite, "forgotten", someone) })
	e.wantClaims(3)

	for _, entry := range e.audit(yekbar.AuditFilter{}) {
		if entry.By != someone {
			e.Errorf("the audit log says that %+v did %q, want %+v", entry.By, entry.Action, someone)
		}
	}
}

func publicPause[Tx any](e *env[Tx], s yekbar.OperatorStore) {
	e.done("Register", func() error { return e.backend.Register(e.ctx, storage.Registration{Consumer: suite}) })

	for _, want := range []bool{true, false} {
		e.done("SetPaused", func() error { return s.SetPaused(e.ctx, suite, want, someone) })
		if _, paused, err := e.backend.Paused(e.ctx, suite); err != nil || paused != want {
			e.Errorf("after SetPaused with %t, the backend's Paused returned %t and the error %v", want, paused, err)
		}

		by, paused, err := s.Paused(e.ctx, suite)
		if err != nil || paused != want || paused && by != someone {
			e.Errorf("after SetPaused with %t by %+v, Paused returned %+v, %t and the error %v", want, someone, by, paused, err)
		}
	}
}

// publicReads reads the messages that publicChanges has left.
func publicReads[Tx any](e *env[Tx], s yekbar.OperatorStore) {
	var held []string
	for h, err := range s.Held(e.ctx, yekbar.HeldFilter{Consumer: suite, MessageID: "hurried"}) {
		if err != nil {
			e.Fatalf("Held: %v", err)
		}
		held = append(held, h.MessageID)
	}
	if want := []string{"hurried"}; !slices.Equal(held, want) {
		e.Errorf("Held returned %q, want %q", held, want)
	}

	claimed := get(e, "Claim", func() (yekbar.Claimed, error) { return s.Claim(e.ctx, suite, "discarded") })
	if claimed.State != yekbar.StateDead {
		e.Errorf("Claim returned the state %q for a discarded message, want %q", claimed.State, yekbar.StateDead)
	}

	consumers := get(e, "Consumers", func() ([]yekbar.ConsumerStatus, error) { return s.Consumers(e.ctx) })
	if len(consumers) != 1 || consumers[0].Name != suite || consumers[0].Parked != 2 {
		e.Errorf("Consumers returned %+v, want only %q, with 2 parked messages", consumers, suite)
	}

	var actions []string
	for entry, err := range s.Audit(e.ctx, yekbar.AuditFilter{Consumer: suite, MessageID: "discarded"}) {
		if err != nil {
			e.Fatalf("Audit: %v", err)
		}
		actions = append(actions, entry.Action)
	}
	if want := []string{"discard"}; !slices.Equal(actions, want) {
		e.Errorf("Audit returned the actions %q for a discarded message, want %q", actions, want)
	}
}
