package claims

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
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

			claim, err := r.finder.Identify(m)
			if err != nil {
				continue
			}

			if !yield(KeyedMessage{ID: claim.MessageID, Message: m}, nil) {
				return
			}
		}
	}
}

// A Compared is an acknowledged message that was searched in the database.
type Compared struct {
	KeyedMessage
	Stored bool
}

// Compare yields the messages of [Reader.Acknowledged], and says for each whether the database has it.
// The checks for a restore in a worker and in yekbar doctor both get their answers here.
//
// yekbar doctor can't be sure how the consumer makes its keys. So it passes a Reader for each of the
// other ways, and a claim under any of these keys counts too.
func (r Reader) Compare(ctx context.Context, source broker.Positioner, from map[string]string, limit int, others ...Reader) iter.Seq2[Compared, error] {
	isStored := r.storedFunc(ctx)
	return func(yield func(Compared, error) bool) {
		for m, err := range r.Acknowledged(ctx, source, from, limit) {
			stored := false
			if err == nil {
				stored, err = isStored(m)
			}
			if err == nil && !stored {
				stored, err = anyHasClaim(ctx, others, m.Message)
			}

			if !yield(Compared{m, stored}, err) || err != nil {
				return
			}
		}
	}
}

func anyHasClaim(ctx context.Context, readers []Reader, m *yekbar.Message) (bool, error) {
	for _, r := range readers {
		claimed, err := r.HaveClaims(ctx, []*yekbar.Message{m})
		if err != nil || slices.Contains(claimed, true) {
			return err == nil, err
		}
	}
	return false, nil
}

// ListNewer returns the keys of the messages that were acknowledged after the saved positions. It
// also counts these messages, with their copies, and stops at limit.
func (r Reader) ListNewer(ctx context.Context, source broker.Positioner, saved map[string]string, limit int) (isNewer map[string]bool, count int, _ error) {
	isNewer = map[string]bool{}
	for m, err := range r.Acknowledged(ctx, source, saved, limit) {
		if err != nil {
			return nil, 0, err
		}

		isNewer[m.ID] = true
		count++
		if count == limit {
			break
		}
	}
	return isNewer, count, nil
}

// HasAcknowledged reports whether the database has the claim of an acknowledged message.
func (r Reader) HasAcknowledged(ctx context.Context, m KeyedMessage) (bool, error) {
	claim, known, err := r.Find(ctx, m.ID)
	if err != nil {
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

// IsDuplicate reports whether a copy of an acknowledged message would be a duplicate. An equal key
// alone doesn't show that, because an event's number may equal the number of some order.
func (r Reader) IsDuplicate(ctx context.Context, m *yekbar.Message) (bool, error) {
	claim, err := r.finder.Identify(m)
	if err != nil {
		return false, nil //nolint:nilerr // a message without an ID is no duplicate
	}

	stored, known, err := r.Find(ctx, claim.MessageID)
	return known && claim.Conflict(stored) == nil, err
}

// storedFunc returns a function that reports whether the database has an acknowledged message.
//
// It finds more than [Reader.HasAcknowledged]. A message for which Config.ID failed was held under
// a substitute ID (messageids.Held). If Config.ID works now, the message has no claim under its new
// key, but it is not lost. The function reads the list of such messages at most once.
func (r Reader) storedFunc(ctx context.Context) func(KeyedMessage) (bool, error) {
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
// messageids.Held, or were until a person discarded them.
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
		claim, err := r.finder.Identify(m)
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
