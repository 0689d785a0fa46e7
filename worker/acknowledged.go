package worker

import (
	"context"
	"fmt"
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

// A keyed is a message with the key of its claim.
type keyed struct {
	id string
	m  *yekbar.Message
}

// seesAcknowledged reports whether acknowledged messages can be compared with the database.
func seesAcknowledged(p broker.Positioner, can *abilities.Set) bool {
	return p != nil && can.Positions != nil && can.Operator != nil
}

// acknowledged is Positioner.Acknowledged, without the messages that have no usable ID.
func (r claimReader) acknowledged(ctx context.Context, p broker.Positioner, from map[string]string, limit int) iter.Seq2[keyed, error] {
	messages := p.Acknowledged(ctx, from, limit)
	return func(yield func(keyed, error) bool) {
		for m, err := range messages {
			if err != nil {
				yield(keyed{}, err)
				return
			}
			m = described.Strip(m)
			if claim, err := r.identify(m); err == nil && !yield(keyed{claim.MessageID, m}, nil) {
				return
			}
		}
	}
}

// storedFunc returns a function that reports whether the database has a message. One that was
// held while Config.ID failed has no claim under the ID that it has now.
func (r claimReader) storedFunc(ctx context.Context) func(keyed) (bool, error) {
	standIns := sync.OnceValues(func() (map[string]bool, error) { return r.standIns(ctx) })
	return func(k keyed) (bool, error) {
		if known, err := r.hasAcknowledged(ctx, k); known || err != nil {
			return known, err
		}
		if held, err := standIns(); err != nil || held[contentHash(k.m)] {
			return err == nil, err
		}
		return r.hasAcknowledged(ctx, k) // a replay may have claimed it meanwhile
	}
}

// standIns returns the contents of the newest messages that are held under a yekbar.HeldID,
// or were until a person discarded them.
func (r claimReader) standIns(ctx context.Context) (map[string]bool, error) {
	contents := map[string]bool{}
	for h, err := range r.store.Held(ctx, yekbar.HeldFilter{Consumer: r.consumer, Limit: positionsLook}) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(h.MessageID, messageids.HashPrefix) {
			contents[contentHash(&h.Message)] = true
		}
	}
	for _, name := range r.names { // the audit log keeps old names
		for e, err := range r.store.Audit(ctx, yekbar.AuditFilter{Consumer: name, Limit: firstLook}) {
			if err != nil {
				return nil, err
			}
			if h, err := heldcopy.Decode(e.Detail); err == nil && strings.HasPrefix(e.MessageID, messageids.HashPrefix) {
				contents[contentHash(&h.Message)] = true
			}
		}
	}
	return contents, nil
}

func contentHash(m *yekbar.Message) string {
	return shortHash(fmt.Sprintf("%q %q %q %s", m.Topic, m.Source, m.ID, m.Payload))
}

// haveClaims leaves out the messages without a usable ID.
func (r claimReader) haveClaims(ctx context.Context, ms []*yekbar.Message) (claimed []bool, _ error) {
	for _, m := range ms {
		claim, err := r.identify(described.Strip(m))
		if err != nil {
			continue
		}
		has, err := r.has(ctx, claim.MessageID)
		if err != nil {
			return nil, err
		}
		claimed = append(claimed, has)
	}
	return claimed, nil
}
