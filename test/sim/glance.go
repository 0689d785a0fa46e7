package sim

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/records/headstart"
)

// Glance gives this ability to memstore too, so that all runs have workers that rely on it.
func (s store) Glance(ctx context.Context, consumer string, withKeys bool) (due, keys bool) {
	// It counts as a write, because it notices a server that takes none.
	due, keys, err := call2(ctx, s.p, writes, "glance", func(ctx context.Context) (due, keys bool, err error) {
		if own, ok := s.Store.(abilities.GlanceStore); ok {
			due, keys = own.Glance(ctx, consumer, withKeys)
			return due, keys, nil
		}

		held, err := collect(s.Database.Held(ctx, yekbar.HeldFilter{Consumer: consumer}))
		due = slices.ContainsFunc(held, func(h *yekbar.HeldMessage) bool { return h.State == yekbar.StateParked && !h.Due.After(time.Now()) })
		keys = slices.ContainsFunc(held, func(h *yekbar.HeldMessage) bool { return h.Ordered })
		return due, keys && withKeys, err
	})
	return due || err != nil, keys || err != nil
}

func (s store) ExpectHeadStarts(consumer string) {
	if own, ok := s.Store.(headstart.Store); ok {
		own.ExpectHeadStarts(consumer)
	}
}
