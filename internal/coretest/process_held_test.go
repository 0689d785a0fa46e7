package coretest

import (
	"context"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A heldCase has a consumer with ScopeTopic, and one message of it.
type heldCase struct {
	*testing.T
	store        *memtest.Store
	consumer     *yekbar.Consumer[*memstore.Tx]
	m            yekbar.Message
	idErr        error
	claimsFormer bool // the handler also claims the ID without a scope
}

var person = yekbar.Actor{Name: "ada", Reason: "repaired"}

func newHeldCase(t *testing.T) *heldCase {
	c := &heldCase{T: t, store: memtest.New(), m: yekbar.Message{ID: "17", Topic: "t", Payload: []byte("a")}}
	var err error
	c.consumer, err = yekbar.NewConsumer("c", c.store, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if c.claimsFormer {
			if r, err := yekbar.ClaimTx(ctx, c.store, tx, "c", m); err != nil || r.Outcome == yekbar.Duplicate {
				return err
			}
		}
		applied, _ := tx.Get("applied")
		return tx.Put("applied", append(applied, m.Payload...))
	}, yekbar.Config{Scope: yekbar.ScopeTopic, ID: func(m *yekbar.Message) (string, string, error) { return "", m.ID, c.idErr }})
	c.ok(nil, err)
	return c
}

func (c *heldCase) ok(_ any, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *heldCase) bury(under, reason string, fingerprint []byte) *yekbar.HeldMessage {
	h := &yekbar.HeldMessage{Consumer: "c", MessageID: under, State: yekbar.StateDead, Reason: reason, Message: c.m, Fingerprint: fingerprint}
	c.ok(c.store.Hold(c.Context(), h, storage.AnyVersion))
	return h
}

func (c *heldCase) replay(h *yekbar.HeldMessage) (yekbar.Result, error) {
	c.ok(nil, c.store.ReplayAnyway(c.Context(), "c", h.MessageID, storage.AnyVersion, nil, person))
	return c.consumer.ProcessHeld(c.Context(), h)
}

func (c *heldCase) deliver() { c.ok(c.consumer.Process(c.Context(), &c.m)) }

func (c *heldCase) want(payloads string) {
	c.Helper()
	if got, _ := c.store.Get("applied"); string(got) != payloads {
		c.Errorf("applied %q, want %q", got, payloads)
	}
}

func TestAHeldMessageWhoseIdentityHasChanged(t *testing.T) {
	standIn := messageids.Held(nil)
	newConflict := func(c *heldCase, under string) {
		c.deliver()
		c.m.Payload = []byte("b")
		if _, err := c.replay(c.bury(under, yekbar.ReasonAttempts, nil)); !errors.As(err, new(*yekbar.ConflictError)) {
			c.Errorf("got %v, want a conflict", err)
		}
		c.ok(c.replay(c.bury(under, yekbar.ReasonConflict, nil)))
		c.want("ab")
	}
	for name, test := range map[string]func(*heldCase){
		"a stand-in turns out to be a conflict":  func(c *heldCase) { newConflict(c, standIn) },
		"a former ID turns out to be a conflict": func(c *heldCase) { newConflict(c, "17") },
		"a conflict is replayed anyway": func(c *heldCase) {
			c.deliver()
			c.m.Payload = []byte("b")
			c.ok(c.replay(c.bury(standIn, yekbar.ReasonConflict, c.m.Fingerprint())))
			c.want("ab")
		},
		"the new scope has ended a conflict": func(c *heldCase) {
			c.deliver()
			c.ok(c.replay(c.bury(standIn, yekbar.ReasonConflict, c.m.Fingerprint())))
			c.want("a")
		},
		"a person has corrected the payload": func(c *heldCase) {
			h := c.bury("17", yekbar.ReasonPermanent, c.m.Fingerprint())
			h.Message.Payload = []byte("b")
			c.ok(c.replay(h))
			c.deliver()
			c.want("b")
		},
		"it still has no ID": func(c *heldCase) {
			c.m.ID = ""
			c.ok(c.replay(c.bury(standIn, yekbar.ReasonIdentity, nil)))
			c.want("a")
		},
		"the new ID function can't read it": func(c *heldCase) {
			c.idErr = errors.New("an old format")
			c.ok(c.replay(c.bury("17", yekbar.ReasonAttempts, nil)))
			c.want("a")
		},
		"its copy was discarded": func(c *heldCase) {
			c.ok(nil, c.store.Discard(c.Context(), "c", c.bury("t|17", yekbar.ReasonAttempts, nil).MessageID, storage.AnyVersion, person))
			if _, err := c.replay(c.bury(standIn, yekbar.ReasonIdentity, nil)); !yekbar.IsPermanent(err) {
				c.Errorf("got %v, want it dead again", err)
			}
			c.ok(nil, c.store.Forget(c.Context(), "c", "t|17", person))
			c.ok(c.replay(c.bury(standIn, yekbar.ReasonPermanent, nil)))
			c.want("a")
		},
		"the handler claims the former ID": func(c *heldCase) {
			c.claimsFormer = true
			c.ok(c.replay(c.bury("17", yekbar.ReasonAttempts, nil)))
			c.deliver()
			c.want("a")
		},
		"a copy has found the former ID held": func(c *heldCase) {
			c.claimsFormer = true
			h := c.bury("17", yekbar.ReasonAttempts, nil)
			c.deliver()
			c.want("")
			c.ok(c.replay(h))
			c.want("a")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newHeldCase(t)) })
	}
}
