package claims

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// This file finds a message's claim under the names of other consumers. Such a claim may show that
// the consumer was renamed.

// ClaimedInSubscription returns another consumer of the subscription that has a claim with this
// key, or "". A consumer without a registered subscription counts too, because it may read any.
func (r Reader) ClaimedInSubscription(ctx context.Context, subscription, id string) (string, error) {
	all, err := survey.Consumers(ctx, r.store)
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

	if r.batch == nil {
		return r.firstClaimant(ctx, keys)
	}

	found, err := r.batch.Claims(ctx, keys)
	for _, key := range keys {
		if _, claimed := found[key]; claimed {
			return key.Consumer, err
		}
	}
	return "", err
}

// firstClaimant reads the claims one by one, and returns the consumer of the first that exists.
func (r Reader) firstClaimant(ctx context.Context, keys []trail.ClaimKey) (string, error) {
	for _, key := range keys {
		_, err := r.store.Claim(ctx, key.Consumer, key.Key)
		if err == nil {
			return key.Consumer, nil
		}
		if !errors.Is(err, yekbar.ErrNoClaim) {
			return "", err
		}
	}
	return "", nil
}
