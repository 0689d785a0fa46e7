package operate

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/replays"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// FollowReplay is Follow for the result of a replay. Messages that were named by their IDs
// belong to no batch, so their Batch has no ID.
func (o *Operator) FollowReplay(ctx context.Context, r *Changes, report func(b Batch, stalled bool) error) (Batch, error) {
	if r.Batch != "" {
		return o.Follow(ctx, r.Batch, report)
	}

	return o.follow(ctx, report, func() (Batch, error) {
		p := storage.ReplayProgress{Consumer: r.Consumer}
		for _, m := range r.Done {
			if err := o.countReplayed(ctx, &p, m.ID); err != nil {
				return Batch{}, err
			}
		}
		return newBatch(&p), nil
	})
}

// countReplayed adds the outcome of a message's last replay to p.
func (o *Operator) countReplayed(ctx context.Context, p *storage.ReplayProgress, id string) error {
	// The audit log is read last. Otherwise a message that is discarded in between would seem applied.
	h, err := o.search().Held(ctx, p.Consumer, id)
	if err != nil {
		return err
	}
	if h == nil {
		h = &yekbar.HeldMessage{}
	}

	ending := ""
	for e, err := range o.store.Audit(ctx, yekbar.AuditFilter{Consumer: p.Consumer, MessageID: id, NoDetail: true}) {
		if err != nil {
			return err
		}
		if e.Action == audit.Replay {
			if p.First.Action == "" {
				p.First = *e
			}
			break
		}
		if audit.Of(e.Action).EndsReplay {
			ending = e.Action
		}
	}

	replays.Count(p, 1, ending, h.State, h.Reason)
	return nil
}
