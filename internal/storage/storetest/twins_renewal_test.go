package storetest_test

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

type renewsNoStart struct{ *right }

func (s renewsNoStart) RenewLease(ctx context.Context, l storage.Lease, d time.Duration) (time.Time, error) {
	l.Started = false
	return s.right.RenewLease(ctx, l, d)
}

var renewalTwins = []twin{
	{"renews a lease without its start", []string{"only its owner renews a lease, and with it the start"},
		func(r *right, _ *instance) yekbar.Store[tx] { return renewsNoStart{r} }},
}
