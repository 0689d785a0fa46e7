package storetest_test

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// sweeping is the right store with a DiscardMany that ignores versions.
type sweeping struct{ *right }

func (s sweeping) DiscardMany(ctx context.Context, consumer string, messages map[string]yekbar.Version, by yekbar.Actor) ([]string, error) {
	anyOf := map[string]yekbar.Version{}
	for id := range messages {
		anyOf[id] = ""
	}
	return s.right.DiscardMany(ctx, consumer, anyOf, by)
}

var bulkTwins = []twin{
	{"discards many messages in any version", []string{"many messages are made due, discarded and restored as each one is"},
		func(r *right, _ *instance) yekbar.Store[tx] { return sweeping{r} }},
}
