package claims

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// This file finds a message's claim under the names of other consumers. Such a claim may show that
// the consumer was renamed.

// ClaimedInSubscription returns another consumer of the subscription that has a claim with this
// key, or "". A consumer without a registered subscription counts too, because it may read any.
func (r Reader) ClaimedInSubscription(ctx context.Context, subscription, id string) (string, error) {
	all, err := r.store.ListConsumers(ctx)
	if err != nil {
		return "", err
	}

	var keys []trail.ClaimKey
	for _, c := range all {
		mayReadIt := c.Subscription == "" || c.Subscription == subscription
		if mayReadIt && c.Name != r.consumer {
			keys = append(keys, trail.ClaimKey{Consumer: c.Name, Key: id})
		}
	}

	found, err := r.store.Trail().Claims(ctx, keys)
	for _, key := range keys {
		if _, claimed := found[key]; claimed {
			return key.Consumer, err
		}
	}
	return "", err
}
