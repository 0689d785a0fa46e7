package claims

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// HandledUnder returns another consumer of a subscription that has a claim
// of a message, or "". A consumer without a registered subscription may be one
// too.
func (r Reader) HandledUnder(ctx context.Context, subscription, id string) (string, error) {
	all, err := survey.Consumers(ctx, r.store)
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(c yekbar.ConsumerStatus) bool {
		return c.Subscription != "" && c.Subscription != subscription
	})
	return r.ClaimedByOther(ctx, all, id)
}

// ClaimedByOther returns the first of the other consumers that has a claim of a message, or "".
func (r Reader) ClaimedByOther(ctx context.Context, all []yekbar.ConsumerStatus, id string) (string, error) {
	var keys []trail.ClaimKey
	for _, c := range all {
		if c.Name != r.consumer {
			keys = append(keys, trail.ClaimKey{Consumer: c.Name, Key: id})
		}
	}

	if r.batch == nil {
		return r.firstClaimant(ctx, keys)
	}

	found, err := r.batch.Claims(ctx, keys)
	for _, k := range keys {
		if _, claimed := found[k]; claimed {
			return k.Consumer, err
		}
	}
	return "", err
}

// firstClaimant asks for one claim after the other, and returns the consumer of the first that exists.
func (r Reader) firstClaimant(ctx context.Context, keys []trail.ClaimKey) (string, error) {
	for _, k := range keys {
		switch _, err := r.store.Claim(ctx, k.Consumer, k.Key); {
		case err == nil:
			return k.Consumer, nil
		case !errors.Is(err, yekbar.ErrNoClaim):
			return "", err
		}
	}
	return "", nil
}
