package worker

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar"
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

func (k *positionKeeper) seesAcknowledged() bool {
	return k.positioner != nil && k.store != nil && k.claims.store != nil
}

// acknowledged is Positioner.Acknowledged, without the messages that have no usable ID.
func (k *positionKeeper) acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[keyed, error] {
	return k.withKeys(k.positioner.Acknowledged(ctx, from, limit))
}

func (k *positionKeeper) withKeys(messages iter.Seq2[*yekbar.Message, error]) iter.Seq2[keyed, error] {
	return func(yield func(keyed, error) bool) {
		for m, err := range messages {
			if err != nil {
				yield(keyed{}, err)
				return
			}
			m = described.Strip(m)
			if claim, err := k.p.Identify(m); err == nil && !yield(keyed{claim.MessageID, m}, nil) {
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
