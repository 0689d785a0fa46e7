package storage

import (
	"context"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"

	"github.com/yekbar-go/yekbar"
)

// StateOf returns the state of a message that is held for this reason: StateParked or
// StateDead. A reason that this release doesn't know counts as dead.
func StateOf(reason string) yekbar.State {
	if reasons.Of(reason).Parked {
		return yekbar.StateParked
	}
	return yekbar.StateDead
}

// Unclaimed is the Version of a message that has no claim.
const Unclaimed yekbar.Version = "unclaimed"

type versionKey struct{}

// IfVersion returns a context for one change of a held message. The store makes the
// change only if the message is in version v, and otherwise returns ErrChanged:
//
//	err := store.Discard(storage.IfVersion(ctx, h.Version), h.Consumer, h.MessageID, by)
//
// These methods check it: Hold, BeginCall, Replay, ReplayAnyway, MakeDue, Discard,
// EffectDone, RepeatEffect, and the outbox's Retry and Discard.
func IfVersion(ctx context.Context, v yekbar.Version) context.Context {
	return context.WithValue(ctx, versionKey{}, v)
}

// WantedVersion is for stores. It returns the version that IfVersion has set, or "".
func WantedVersion(ctx context.Context) yekbar.Version {
	v, _ := ctx.Value(versionKey{}).(yekbar.Version)
	return v
}

// An AttemptSession deletes a message's attempts in the transaction that applies it. That
// saves the commit of AttemptStore.ClearAttempts.
type AttemptSession interface {
	yekbar.Session
	// ClearAttempts deletes the message's row when the transaction commits. If in is not
	// the session's own store, it does nothing and returns false: a store that wraps it may
	// keep the attempts elsewhere.
	ClearAttempts(ctx context.Context, in yekbar.AttemptStore, consumer, messageID string) (cleared bool, err error)
}
