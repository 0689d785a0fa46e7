package storetest_test

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

type recordsAlways struct{ *right }

func (s recordsAlways) RecordAfter(ctx context.Context, e yekbar.AuditEntry, _ int64) (bool, error) {
	return true, s.Record(ctx, e)
}

var destinationTwins = []twin{
	{"records after any entry", []string{"of several entries after the same one, only one is written"},
		func(r *right, _ *instance) yekbar.Store[tx] { return recordsAlways{r} }},
}
