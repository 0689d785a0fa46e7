package worker

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/survey"
)

// hasClaim reports whether the consumer has a claim of a message.
func (w *Worker) hasClaim(ctx context.Context, id string) (bool, error) {
	_, known, err := w.findClaim(ctx, id)
	return known, err
}

// findClaim reads the consumer's claim of a message.
func (w *Worker) findClaim(ctx context.Context, id string) (c yekbar.Claimed, known bool, err error) {
	if w.operator == nil {
		return c, false, nil
	}
	ctx, cancel := recordContext(ctx)
	defer cancel()
	c, err = w.operator.Claim(ctx, w.p.Name(), id)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return c, false, nil
	}
	return c, err == nil, err
}

// wasForgotten reports whether an operator has deleted a claim.
func (w *Worker) wasForgotten(ctx context.Context, id string) (bool, error) {
	for e, err := range w.operator.Audit(ctx, yekbar.AuditFilter{Consumer: w.p.Name(), MessageID: id, NoDetail: true, Limit: maxWitnesses}) {
		if err != nil {
			return false, err
		}
		if e.Action == "forget" && e.MessageID == id {
			return true, nil
		}
	}
	return false, nil
}

// handledUnder returns another consumer of this subscription that has a claim
// of a message, or "". A consumer without a registered subscription may be one
// too.
func (w *Worker) handledUnder(ctx context.Context, id string) (string, error) {
	all, err := survey.Consumers(ctx, w.operator)
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(c yekbar.ConsumerStatus) bool {
		return c.Subscription != "" && c.Subscription != w.caps.Subscription
	})
	return w.claimedByOther(ctx, all, id)
}

func (w *Worker) claimedByOther(ctx context.Context, all []yekbar.ConsumerStatus, id string) (string, error) {
	for _, c := range all {
		if c.Name == w.p.Name() {
			continue
		}
		switch _, err := w.operator.Claim(ctx, c.Name, id); {
		case err == nil:
			return c.Name, nil
		case !errors.Is(err, yekbar.ErrNoClaim):
			return "", err
		}
	}
	return "", nil
}
