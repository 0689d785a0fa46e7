package claims

import (
	"bytes"
	"context"
	"iter"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/parts/described"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// This file reads acknowledged messages from the broker again, and finds them in the database.

// These limits say how much a check reads. For acknowledged messages, they apply to each partition.
const (
	// LongScan limits the messages after a saved position. A fast consumer handles fewer between
	// two saves (restore.PositionsEvery). It also limits a search among the held messages.
	LongScan = 20_000
	// ShortScan limits other searches: without a saved position, or in the audit log, for example.
	ShortScan = 1000
	// Sample is how many messages show whether the worker finds earlier claims at all.
	Sample = 20
)

// A KeyedMessage is a message with the key that this worker would give its claim.
type KeyedMessage struct {
	ID      string
	Message *yekbar.Message
}

// CanCheckAcknowledged reports whether the broker keeps acknowledged messages, and the store can
// save positions and read claims.
func CanCheckAcknowledged(source broker.Positioner, can *abilities.Set) bool {
	return source != nil && can.Positions != nil && can.Operator != nil
}

// Acknowledged yields acknowledged messages with their keys. It begins with the latest, and goes
// back to the positions from, but reads at most limit messages of each partition. It leaves out
// messages without a usable ID.
func (r Reader) Acknowledged(ctx context.Context, source broker.Positioner, from map[string]string, limit int) iter.Seq2[KeyedMessage, error] {
	messages := source.Acknowledged(ctx, from, limit)
	return func(yield func(KeyedMessage, error) bool) {
		for m, err := range messages {
			if err != nil {
				yield(KeyedMessage{}, err)
				return
			}

			m = described.Strip(m)
			claim, err := r.identify(m)
			if err != nil {
				continue
			}

			if !yield(KeyedMessage{ID: claim.MessageID, Message: m}, nil) {
				return
			}
		}
	}
}

// HasAcknowledged reports whether the database has the claim of an acknowledged message.
func (r Reader) HasAcknowledged(ctx context.Context, m KeyedMessage) (bool, error) {
	claim, known, err := r.Find(ctx, m.ID)
	if err != nil || r.finder == nil {
		return known, err
	}

	// In two cases the key alone misleads. The message may have replaced the claim of an ignored
	// message, which a restore has brought back. And an earlier release may have claimed a message
	// with an origin header under another key.
	mayBeOfOtherMessage := bytes.HasPrefix(claim.Result, []byte(messageids.IgnoredByConfig))
	mayHaveOtherKey := !known && m.Message.Header.Get(yekbar.OriginHeader) != ""
	if mayBeOfOtherMessage || mayHaveOtherKey {
		_, known, err = r.askConsumer(ctx, m.Message)
	}
	return known, err
}

// StoredFunc returns a function that reports whether the database has an acknowledged message.
//
// It finds more than [Reader.HasAcknowledged]. A message for which Config.ID failed was held under
// a substitute ID (yekbar.HeldID). If Config.ID works now, the message has no claim under its new
// key, but it is not lost. The function reads the list of such messages at most once.
func (r Reader) StoredFunc(ctx context.Context) func(KeyedMessage) (bool, error) {
	heldWithoutID := sync.OnceValues(func() (map[string]bool, error) { return r.heldWithoutID(ctx) })

	return func(m KeyedMessage) (bool, error) {
		if known, err := r.HasAcknowledged(ctx, m); known || err != nil {
			return known, err
		}

		held, err := heldWithoutID()
		if err != nil {
			return false, err
		}
		if held[ContentHash(m.Message)] {
			return true, nil
		}

		// A replay may have claimed the message under its new key since the first read.
		return r.HasAcknowledged(ctx, m)
	}
}

// heldWithoutID returns the content hashes of the newest messages that are held under a
// yekbar.HeldID, or were until a person discarded them.
func (r Reader) heldWithoutID(ctx context.Context) (map[string]bool, error) {
	hashes := map[string]bool{}
	for held, err := range r.store.Held(ctx, yekbar.HeldFilter{Consumer: r.consumer, Limit: LongScan}) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(held.MessageID, messageids.HashPrefix) {
			hashes[ContentHash(&held.Message)] = true
		}
	}

	// The audit log has copies of discarded messages. A rename leaves them under the former name.
	for _, name := range r.Names {
		for entry, err := range r.store.Audit(ctx, yekbar.AuditFilter{Consumer: name, Limit: ShortScan}) {
			if err != nil {
				return nil, err
			}

			held, err := heldcopy.Decode(entry.Detail)
			if err == nil && strings.HasPrefix(entry.MessageID, messageids.HashPrefix) {
				hashes[ContentHash(&held.Message)] = true
			}
		}
	}
	return hashes, nil
}

// HaveClaims reports for each message, in order, whether it has a claim. It leaves out messages
// without a usable ID, so the result may be shorter than the list.
func (r Reader) HaveClaims(ctx context.Context, messages []*yekbar.Message) (claimed []bool, _ error) {
	for _, m := range messages {
		claim, err := r.identify(described.Strip(m))
		if err != nil {
			continue
		}

		has, err := r.Has(ctx, claim.MessageID)
		if err != nil {
			return nil, err
		}
		claimed = append(claimed, has)
	}
	return claimed, nil
}
