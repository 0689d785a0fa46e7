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

// This file looks for acknowledged messages in the database.

// A Keyed is a message with the key of its claim.
type Keyed struct {
	ID      string
	Message *yekbar.Message
}

// SeesAcknowledged reports whether acknowledged messages can be compared with the database.
func SeesAcknowledged(p broker.Positioner, can *abilities.Set) bool {
	return p != nil && can.Positions != nil && can.Operator != nil
}

// Acknowledged is Positioner.Acknowledged, without the messages that have no usable ID.
func (r Reader) Acknowledged(ctx context.Context, p broker.Positioner, from map[string]string, limit int) iter.Seq2[Keyed, error] {
	messages := p.Acknowledged(ctx, from, limit)
	return func(yield func(Keyed, error) bool) {
		for m, err := range messages {
			if err != nil {
				yield(Keyed{}, err)
				return
			}
			m = described.Strip(m)
			if claim, err := r.identify(m); err == nil && !yield(Keyed{claim.MessageID, m}, nil) {
				return
			}
		}
	}
}

// StoredFunc returns a function that reports whether the database has a message. One that was
// held while Config.ID failed has no claim under the ID that it has now.
func (r Reader) StoredFunc(ctx context.Context) func(Keyed) (bool, error) {
	standIns := sync.OnceValues(func() (map[string]bool, error) { return r.standIns(ctx) })
	return func(k Keyed) (bool, error) {
		if known, err := r.HasAcknowledged(ctx, k); known || err != nil {
			return known, err
		}
		if held, err := standIns(); err != nil || held[ContentHash(k.Message)] {
			return err == nil, err
		}
		return r.HasAcknowledged(ctx, k) // a replay may have claimed it meanwhile
	}
}

// standIns returns the contents of the newest messages that are held under a yekbar.HeldID,
// or were until a person discarded them.
func (r Reader) standIns(ctx context.Context) (map[string]bool, error) {
	contents := map[string]bool{}
	for h, err := range r.store.Held(ctx, yekbar.HeldFilter{Consumer: r.consumer, Limit: PositionsLook}) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(h.MessageID, messageids.HashPrefix) {
			contents[ContentHash(&h.Message)] = true
		}
	}
	for _, name := range r.Names { // the audit log keeps old names
		for e, err := range r.store.Audit(ctx, yekbar.AuditFilter{Consumer: name, Limit: FirstLook}) {
			if err != nil {
				return nil, err
			}
			if h, err := heldcopy.Decode(e.Detail); err == nil && strings.HasPrefix(e.MessageID, messageids.HashPrefix) {
				contents[ContentHash(&h.Message)] = true
			}
		}
	}
	return contents, nil
}

// HaveClaims leaves out the messages without a usable ID.
func (r Reader) HaveClaims(ctx context.Context, ms []*yekbar.Message) (claimed []bool, _ error) {
	for _, m := range ms {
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

// OlderLook is how many messages show whether the worker finds earlier claims.
const OlderLook = 20

// PositionsLook is the largest number of acknowledged messages of each
// partition that are checked at the start. A fast consumer handles fewer
// in restore.PositionsEvery.
const PositionsLook = 20_000

// FirstLook is that number if no position is stored.
const FirstLook = 1000

// HasAcknowledged reports whether the database has the claim of an acknowledged message.
func (r Reader) HasAcknowledged(ctx context.Context, k Keyed) (bool, error) {
	c, known, err := r.Find(ctx, k.ID)
	if err != nil || r.finder == nil {
		return known, err
	}

	// A restore may have brought back the claim that the message has replaced. And an earlier
	// release may have claimed a message with an origin under another key.
	mayBeReplaced := bytes.HasPrefix(c.Result, []byte(messageids.IgnoredByConfig))
	mayHaveOtherKey := !known && k.Message.Header.Get(yekbar.OriginHeader) != ""
	if mayBeReplaced || mayHaveOtherKey {
		_, known, err = r.consumerFinds(ctx, k.Message)
	}
	return known, err
}
