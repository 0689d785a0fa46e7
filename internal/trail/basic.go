package trail

import (
	"context"
	"errors"

	"github.com/yekbar-go/yekbar"
)

// Basic returns a Reader for a store that has none. It finds claims and held messages by
// their keys, and nothing else. Its layouts are incomplete.
func Basic(store yekbar.OperatorStore) Reader { return basic{store} }

type basic struct{ store yekbar.OperatorStore }

func (b basic) Consumers(ctx context.Context) (all []Consumer, err error) {
	statuses, err := b.store.Consumers(ctx)
	for _, c := range statuses {
		all = append(all, Consumer{Name: c.Name, Subscription: c.Subscription, Watermark: c.Watermark})
	}
	return all, err
}

func (b basic) Records(ctx context.Context, consumer string, keys []string) (map[string]Record, error) {
	records := map[string]Record{}
	for _, key := range keys {
		c, err := b.store.Claim(ctx, consumer, key)
		if errors.Is(err, yekbar.ErrNoClaim) {
			continue
		} else if err != nil {
			return nil, err
		}
		r := Record{State: c.State, At: c.At}
		for h, err := range b.store.Held(ctx, yekbar.HeldFilter{Consumer: consumer, MessageID: key, Limit: 1}) {
			if err != nil {
				return nil, err
			}
			r.Attempts = h.Attempts
			r.Errors = h.Errors
			r.HeldAs = h.Reason
			r.HeldAt = h.At
			r.Source = h.Message.Source
			r.ID = h.Message.ID
		}
		records[key] = r
	}
	return records, nil
}

func (basic) Keys(context.Context, string, string, int) ([]string, error) {
	return nil, yekbar.ErrUnsupported
}

func (basic) Strays(context.Context, string, int) ([]Stray, error) { return nil, nil }

func (basic) History(context.Context, string, []string, int) ([]yekbar.AuditEntry, error) {
	return nil, nil
}

func (basic) Links(context.Context, []string, int) ([]Link, error) { return nil, nil }

func (basic) Consequences(context.Context, []string, int) ([]Link, error) { return nil, nil }

func (basic) Outbox(context.Context, []int64, []string) ([]OutboxRow, error) { return nil, nil }

func (basic) WritesLinks() bool { return false }

func (basic) PruneLinks(context.Context, int) (int, error) { return 0, nil }
