package yekbar

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// An ignored message gets a claim, because workers of all releases take an acknowledged message
// without a claim for the sign of a restored database. But a wanted message may have the same ID:
// if the ID is the order, then "created" comes before "paid".
//
// So the claim of an ignored message gets a note, in the place of a handler's result. A wanted
// message that finds such a note makes a second transaction, which replaces the claim.

// IgnoredResult begins the Claimed.Result of an ignored message whose claim another message with
// the same ID may replace. See Claim.Replaces.
const IgnoredResult = messageids.Ignored

// ignoredNote returns the note for the claim of a message that Config.Ignore has chosen. It has a
// hash of the whole message. So that message itself stays a duplicate if Config.Ignore changes.
func ignoredNote(m *Message) []byte {
	sent := m.asSent()
	hash := sha256.New()
	hash.Write(fmt.Appendf(nil, "%q %q %q %q %q", sent.Topic, sent.Type, sent.Subject, sent.OrderingKey, sent.Header))
	hash.Write(sent.Payload)
	return fmt.Appendf(nil, "%s %x", messageids.IgnoredByConfig, hash.Sum(nil)[:8])
}

// ignoredTypeNote returns the note for a message that the handler has ignored. The handler may have
// written something first, so its copies must stay duplicates. Only another type replaces the claim.
func ignoredTypeNote(m *Message) []byte {
	sum := sha256.Sum256([]byte(m.Type))
	return fmt.Appendf(nil, "%s %x", messageids.IgnoredByHandler, sum[:8])
}

// mayReplace reports whether the item is a wanted message, and stored is the claim of another
// message that was ignored.
func (it *item) mayReplace(stored Claimed) bool {
	if stored.Fresh || !messageids.IsIgnored(stored.Result) {
		return false
	}
	if it.claim.FromParked || ignores(it.skip) {
		return false
	}

	// A message that would get the same note is a copy of the ignored message, or has its type.
	hasSameNote := bytes.Equal(stored.Result, ignoredNote(it.message)) ||
		bytes.Equal(stored.Result, ignoredTypeNote(it.message))
	return !hasSameNote
}

// errMustReplace gives a message of a batch an attempt of its own, which can replace a claim.
var errMustReplace = mark.As(ErrTransient, errors.New("yekbar: an ignored message has the claim"))

// skipHandler takes the handler's place for a single item that is ignored or unreadable. An
// unreadable message fails only here, after its claim, so that a copy of an applied message stays a
// duplicate.
func skipHandler[Tx any](_ context.Context, _ Tx, a *attempt) error {
	return a.items[0].acceptIgnored(a.items[0].skip)
}

// noteIgnored stores the notes of the attempt's ignored messages.
func (a *attempt) noteIgnored(ctx context.Context) error {
	for _, index := range a.fresh {
		it := a.items[index]
		if a.removed[index] != nil || !a.needsNote(it) {
			continue
		}

		note := ignoredTypeNote(it.message)
		if it.skip != nil {
			note = ignoredNote(it.message)
		}

		session, err := a.bind()
		if err != nil {
			return err
		}
		if err := session.SetResult(ctx, it.claim, note); err != nil {
			return err
		}
	}
	return nil
}

// needsNote reports whether the item's claim gets a note, which costs a statement.
func (a *attempt) needsNote(it *item) bool {
	if !it.ignored || it.claim.isStandIn() {
		return false
	}

	ignoredByConfig := it.skip != nil
	if ignoredByConfig {
		return true
	}

	// Handlers ignore many messages. Such a message gets a note only if a wanted message of another
	// type could pass for its duplicate. Otherwise the wanted message is a conflict, whose error
	// names Config.Ignore.
	m := it.message
	if m.Type == "" {
		return false
	}
	findsNoConflicts := len(it.claim.Fingerprint) == 0 || a.config.OnConflict == TreatAsDuplicate
	if findsNoConflicts {
		return true
	}

	// Two types may share an ID that is not the transport's. They may also share a payload that
	// doesn't contain the type.
	_, _, id := SplitIdentity(it.claim.MessageID)
	return id != m.ID && !bytes.Contains(m.Payload, []byte(m.Type))
}
