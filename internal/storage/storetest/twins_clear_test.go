package storetest_test

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

type clearFunc func(ctx context.Context, r *right, consumer, messageID string) error

// clearing is the right store with another storage.Session.
type clearing struct {
	*right
	wrong clearFunc
}

type clearer struct {
	storage.Session
	c clearing
}

func (c clearing) Bind(t tx) (yekbar.Session, error) {
	s, err := c.right.Bind(t)
	if err != nil {
		return nil, err
	}
	return clearer{s.(storage.Session), c}, nil
}

func (s clearer) ClearAttempts(ctx context.Context, consumer, messageID string) error {
	return s.c.wrong(ctx, s.c.right, consumer, messageID)
}

func clears(mistake string, wrong clearFunc) twin {
	return twin{mistake, []string{"a session deletes attempts with COMMIT"},
		func(r *right, _ *instance) yekbar.Store[tx] { return clearing{r, wrong} }}
}

var clearTwins = []twin{
	clears("deletes a session's attempts at once", func(ctx context.Context, r *right, consumer, id string) error {
		return r.ClearAttempts(ctx, consumer, id)
	}),
	clears("keeps the attempts that a session has cleared", func(context.Context, *right, string, string) error { return nil }),
}
