package storetest_test

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

var publicTwins = []twin{
	{"doesn't hand a corrected payload to its backend", []string{"the store's own methods for operators reach its backend"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			r.public = uncorrecting{r.public}
			return r
		}},
}

// uncorrecting is a public store whose Replay drops the payload.
type uncorrecting struct{ yekbar.OperatorStore }

func (s uncorrecting) Replay(ctx context.Context, consumer, messageID string, _ []byte, by yekbar.Actor) error {
	return s.OperatorStore.Replay(ctx, consumer, messageID, nil, by)
}
