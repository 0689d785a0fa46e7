package sim

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Glance gives exact answers for memstore too, whose own Glance always says true. So all runs have
// workers that rely on it.
func (s store) Glance(ctx context.Context, consumer string, withKeys bool) (due, keys bool) {
	// It counts as a write, because it notices a server that takes none.
	due, keys, err := call2(ctx, s.p, writes, "glance", func(ctx context.Context) (due, keys bool, err error) {
		if storage.SQLOf(s.Backend) != nil {
			due, keys = s.Database.Glance(ctx, consumer, withKeys)
			return due, keys, nil
		}

		held, err := collect(s.Database.Held(ctx, yekbar.HeldFilter{Consumer: consumer}))
		due = slices.ContainsFunc(held, func(h *yekbar.HeldMessage) bool { return h.State == yekbar.StateParked && !h.Due.After(time.Now()) })
		keys = slices.ContainsFunc(held, func(h *yekbar.HeldMessage) bool { return h.Ordered })
		return due, keys && withKeys, err
	})
	return due || err != nil, keys || err != nil
}
