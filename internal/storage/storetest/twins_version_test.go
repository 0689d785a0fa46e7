package storetest_test

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

var versionTwins = []twin{
	{"holds a message over any version", []string{"Hold with Unclaimed stores only a message that has no claim", "Hold with a version replaces only that version",
		"Hold with Unclaimed replaces the claim of an ignored message"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage, _ yekbar.Version) (bool, error) {
			return r.Hold(ctx, &h, storage.AnyVersion)
		})},
	{"applies any version of a parked message", []string{"a parked message is applied only in the version that was read"},
		claims(func(c *yekbar.Claim) { c.Version = "" })},
	{"keeps the claim of an ignored message", []string{"Claim.Replaces replaces the claim of an ignored message once"},
		claims(func(c *yekbar.Claim) { c.Replaces = nil })},
	{"discards any version", []string{"a person changes only the version that was read"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return operating{right: r, discard: func(ctx context.Context, consumer, id string, _ yekbar.Version, by yekbar.Actor) error {
				return r.Discard(ctx, consumer, id, storage.AnyVersion, by)
			}}
		}},
	{"begins the call of any version", []string{"effects: a call begins only for the version that was read"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return calling{right: r, begin: func(ctx context.Context, consumer, id string, _ yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
				return r.BeginCall(ctx, consumer, id, storage.AnyVersion, repeat)
			}}
		}},
}
