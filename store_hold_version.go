package yekbar

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// A Version identifies the content of a held message. Workers and people read a held
// message, and act on it later. With its version they can't overwrite or apply a
// message that somebody else has changed in between: see [IfVersion] and Claim.Version.
//
// It is made from the content, because earlier releases raise no version number. The
// empty Version asks for no check.
type Version string

// Unclaimed is the Version of a message that has no claim.
const Unclaimed Version = "unclaimed"

// ErrChanged reports that a message is not in the version that the caller has read.
// Nothing was written. For errors.Is it is also ErrNotHeld.
var ErrChanged = fmt.Errorf("%w in the version that was read: somebody else has changed it", ErrNotHeld)

// ContentVersion is for stores, which set HeldMessage.Version to it. A lease doesn't
// change it, and neither does MakeDue.
func (h *HeldMessage) ContentVersion() Version {
	// plannedVersion in pgxstore computes the same in SQL.
	sum := sha256.New()

	// Writing to a hash never fails.
	_, _ = fmt.Fprintf(sum, "%q %q %d %q %d %x\n",
		h.State, h.Reason, h.Attempts, h.Errors, h.Position, h.Fingerprint)
	sum.Write(h.Message.Payload)
	return Version(hex.EncodeToString(sum.Sum(nil)[:16]))
}

// HoldVersion is a Version that needs no content. It changes whenever the message is
// replayed or held again, also if it dies of the same error as before. It may be used
// alone, or appended to the ContentVersion.
func (h *HeldMessage) HoldVersion() Version {
	return Version(fmt.Sprintf("@%s.%s.%d.%d.%d", h.State, h.Reason, h.Attempts, h.Position, h.At.UnixNano()))
}

// Check is for stores. It returns ErrChanged unless v is empty, or a version of
// stored. stored is the held message, which the store has locked, or nil.
func (v Version) Check(stored *HeldMessage) error {
	if v == "" {
		return nil
	}
	if stored == nil {
		return ErrChanged
	}

	// v is a ContentVersion, a HoldVersion, or both in this order. A HoldVersion begins with "@".
	content, _, hasHold := strings.Cut(string(v), "@")
	if content != "" && Version(content) != stored.ContentVersion() {
		return ErrChanged
	}
	if hasHold && v[len(content):] != stored.HoldVersion() {
		return ErrChanged
	}
	return nil
}

type versionKey struct{}

// IfVersion returns a context for one change of a held message. The store makes the
// change only if the message is in version v, and otherwise returns ErrChanged:
//
//	err := store.Discard(yekbar.IfVersion(ctx, h.Version), h.Consumer, h.MessageID, by)
//
// These methods check it: Hold, BeginCall, Replay, ReplayAnyway, MakeDue, Discard,
// EffectDone, RepeatEffect, and the outbox's Retry and Discard.
func IfVersion(ctx context.Context, v Version) context.Context {
	return context.WithValue(ctx, versionKey{}, v)
}

// WantedVersion is for stores. It returns the version that IfVersion has set, or "".
func WantedVersion(ctx context.Context) Version {
	v, _ := ctx.Value(versionKey{}).(Version)
	return v
}
