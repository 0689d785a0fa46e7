package memstore

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

func (r trailReader) Claims(_ context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()

	found := map[trail.ClaimKey]trail.Claim{}
	for _, k := range keys {
		if c, ok := r.s.claims[claimKey{k.Consumer, k.Key}]; ok {
			found[k] = trail.Claim{State: c.state, Ignored: messageids.IsIgnored(c.claimed().Result)}
		}
	}
	return found, nil
}

// ClaimsOnBeat waits for nobody, because there is no statement to save.
func (r trailReader) ClaimsOnBeat(ctx context.Context, keys []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error) {
	return r.Claims(ctx, keys)
}

func (r trailReader) KeysWithID(_ context.Context, consumer, id string) ([]string, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()

	return keysOf(r.s.claims, consumer, 0, func(key string, _ claim) bool {
		_, _, itsID := yekbar.SplitIdentity(key)
		return itsID == id
	}), nil
}

func (r trailReader) HeldWithID(_ context.Context, id string) (found []trail.ClaimKey, _ error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()

	for k, h := range r.s.held {
		if h.Message.ID == id {
			found = append(found, trail.ClaimKey{Consumer: k.consumer, Key: k.messageID})
		}
	}
	return found, nil
}

func (r trailReader) Entries(_ context.Context, consumer string, keys []string, take func(*yekbar.AuditEntry)) error {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()

	asked := map[string]bool{}
	for _, key := range keys {
		asked[key] = true
	}

	for i := range r.s.audit {
		stored := &r.s.audit[i]
		if stored.Consumer != consumer || !asked[stored.MessageID] {
			continue
		}

		e := yekbar.AuditEntry{ID: stored.ID, Action: stored.Action, MessageID: stored.MessageID, Batch: stored.Batch}
		if stored.Detail != nil {
			e.Detail = []byte{}
		}
		take(&e)
	}
	return nil
}

func (r trailReader) Untried(_ context.Context, batch string, keys []string) ([]string, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()

	_, consumer, _ := r.s.findBatch(batch)
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		return r.s.held[claimKey{consumer, key}].Version != mark(batch)
	}), nil
}
