package storetest_test

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

type readsNoFailures struct{ *right }

func (readsNoFailures) CountFailures(context.Context, string, string) (int, error) { return 0, nil }

var failureCountTwins = []twin{
	{"reads no failures", []string{"the count of failures can be read, which changes nothing"},
		func(r *right, _ *instance) yekbar.Store[tx] { return readsNoFailures{r} }},
}
