package claims

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A user's wrapper of the source may change the IDs of messages, or drop some. The broker shows
// its acknowledged messages without these changes. After every crash, they would look like the gap
// of a restore: acknowledged messages without claims.
//
// A restore loses only the end: up to some moment, the claims and the acknowledged messages agree.
// This file looks for the disagreements that no restore leaves.

// clockStep is longer than the rounding of a claim's time in any database.
const clockStep = time.Millisecond

// DisagreeWithBroker reports whether a message before the gap has no claim, or the newest claim
// belongs to no acknowledged message. Messages before claimedFrom need no claims. It calls goesOn
// for each message that it checks.
func (r Reader) DisagreeWithBroker(ctx context.Context, source broker.Positioner, claimedFrom, saved map[string]string, goesOn func()) (bool, error) {
	isNewer := map[string]bool{}
	newer := 0
	if len(saved) > 0 {
		var err error
		isNewer, newer, err = r.ListNewer(ctx, source, saved, LongScan)

		// No killed worker leaves so long a gap.
		if err != nil || newer == LongScan {
			return false, err
		}
	}

	var newestClaim time.Time
	isStored := r.storedFunc(ctx)
	for m, err := range r.Acknowledged(ctx, source, claimedFrom, newer+ShortScan) {
		if err != nil {
			return false, err
		}
		goesOn()

		claim, known, err := r.Find(ctx, m.ID)
		if err != nil {
			return false, err
		}
		if known {
			if claim.At.After(newestClaim) {
				newestClaim = claim.At
			}
			continue
		}

		// Without saved positions, the gap begins after the latest message with a claim.
		inGap := isNewer[m.ID] || (len(saved) == 0 && newestClaim.IsZero())
		if inGap {
			continue
		}
		if stored, err := isStored(m); !stored {
			return err == nil, err
		}
	}

	if !newestClaim.IsZero() {
		newestClaim = newestClaim.Add(clockStep)
	}
	return r.store.HasClaims(ctx, r.consumer, newestClaim)
}
