package storetest_test

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func anyVersion(ctx context.Context) context.Context { return storage.IfVersion(ctx, "") }

var versionTwins = []twin{
	{"holds a message over any version", []string{"Hold with Unclaimed stores only a message that has no claim", "Hold with a version replaces only that version",
		"Hold with Unclaimed replaces the claim of an ignored message"},
		holds(func(r *right, ctx context.Context, h yekbar.HeldMessage) (bool, error) {
			return r.Hold(anyVersion(ctx), &h)
		})},
	{"applies any version of a parked message", []string{"a parked message is applied only in the version that was read"},
		claims(func(c *yekbar.Claim) { c.Version = "" })},
	{"keeps the claim of an ignored message", []string{"Claim.Replaces replaces the claim of an ignored message once"},
		claims(func(c *yekbar.Claim) { c.Replaces = nil })},
	{"discards any version", []string{"a person changes only the version that was read"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return operating{right: r, discard: func(ctx context.Context, consumer, id string, by yekbar.Actor) error {
				return r.Discard(anyVersion(ctx), consumer, id, by)
			}}
		}},
	{"begins the call of any version", []string{"effects: a call begins only for the version that was read"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return calling{right: r, begin: func(ctx context.Context, consumer, id string, repeat time.Duration) (storage.EffectCalls, bool, error) {
				return r.BeginCall(anyVersion(ctx), consumer, id, repeat)
			}}
		}},
}
