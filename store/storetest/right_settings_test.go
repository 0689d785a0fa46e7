package storetest_test

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/settings"
)

func (r *right) ReadSettings(ctx context.Context) (map[string]settings.Settings, time.Time, error) {
	return r.mem.Load().ReadSettings(ctx)
}

func (r *right) ChangeSettings(ctx context.Context, consumer string, change settings.ChangeFunc) error {
	return r.mem.Load().ChangeSettings(ctx, consumer, change)
}

func (r *right) HasClaims(ctx context.Context, consumer string, since time.Time) (bool, error) {
	return r.mem.Load().HasClaims(ctx, consumer, since)
}
