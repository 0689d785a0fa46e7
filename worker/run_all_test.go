package worker_test

import (
	"context"
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar/worker"
)

// A runnerFunc is a function as a Runner.
type runnerFunc func(context.Context) error

func (r runnerFunc) Run(ctx context.Context) error { return r(ctx) }

func TestRunAllStopsAllWhenOneFails(t *testing.T) {
	broken := errors.New("broken")
	ended := false
	err := worker.RunAll(t.Context(),
		runnerFunc(func(ctx context.Context) error { <-ctx.Done(); ended = true; return nil }),
		runnerFunc(func(context.Context) error { return broken }),
		runnerFunc(func(context.Context) error { return nil }))
	if !errors.Is(err, broken) || !ended {
		t.Errorf("RunAll returned %v; the other Runner was ended: %v", err, ended)
	}
}
