package storetest_test

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

type clearFunc func(ctx context.Context, r *right, s storage.AttemptSession, in yekbar.AttemptStore, consumer, messageID string) (bool, error)

// clearing is the right store with another storage.AttemptSession.
type clearing struct {
	*right
	wrong clearFunc
}

type clearer struct {
	storage.AttemptSession
	c clearing
}

func (c clearing) Bind(t tx) (yekbar.Session, error) {
	s, err := c.right.Bind(t)
	if err != nil {
		return nil, err
	}
	return clearer{s.(storage.AttemptSession), c}, nil
}

func (s clearer) ClearAttempts(ctx context.Context, in yekbar.AttemptStore, consumer, messageID string) (bool, error) {
	return s.c.wrong(ctx, s.c.right, s.AttemptSession, in, consumer, messageID)
}

func clears(mistake string, wrong clearFunc) twin {
	return twin{mistake, []string{"a session deletes attempts with COMMIT, and only those of its own store"},
		func(r *right, _ *instance) yekbar.Store[tx] { return clearing{r, wrong} }}
}

var clearTwins = []twin{
	clears("deletes a session's attempts at once", func(ctx context.Context, r *right, _ storage.AttemptSession, in yekbar.AttemptStore, consumer, id string) (bool, error) {
		if _, own := in.(clearing); !own {
			return false, nil
		}
		return true, r.ClearAttempts(ctx, consumer, id)
	}),
	clears("keeps the attempts that a session has cleared", func(_ context.Context, _ *right, _ storage.AttemptSession, in yekbar.AttemptStore, _, _ string) (bool, error) {
		_, own := in.(clearing)
		return own, nil
	}),
	clears("bypasses a store that wraps it", func(ctx context.Context, r *right, s storage.AttemptSession, _ yekbar.AttemptStore, consumer, id string) (bool, error) {
		return s.ClearAttempts(ctx, r.mem.Load(), consumer, id)
	}),
}
