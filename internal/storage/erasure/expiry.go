package erasure

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

const (
	stepRows    = 100
	stepTimeout = 5 * time.Minute
)

// An Expiry has the ages after which content of a consumer is removed. 0 keeps it.
type Expiry struct {
	Consumer     string // "": the outbox
	Copies, Dead time.Duration
	DryRun       bool
}

// IsSet reports whether anything expires. The store then needs an Eraser.
func (x Expiry) IsSet() bool { return x.Copies > 0 || x.Dead > 0 }

// Pass removes all that is too old, and counts it, also after an error. Between its steps,
// messages get at least half of the time.
func (x Expiry) Pass(ctx context.Context, e Eraser, by yekbar.Actor) (copies, dead int, err error) {
	all := func(age time.Duration, step func(context.Context, Step) ([]int64, error)) (n int, err error) {
		for s := (Step{Consumer: x.Consumer, Age: age, Limit: stepRows, DryRun: x.DryRun, By: by}); age > 0; {
			began := time.Now()
			limited, cancel := context.WithTimeout(ctx, stepTimeout)
			done, err := step(limited, s)
			cancel()
			n += len(done)
			if err != nil || len(done) == 0 {
				return n, err
			}
			s.After = done[len(done)-1]
			if !wait.For(ctx, time.Since(began)) {
				return n, ctx.Err()
			}
		}
		return 0, nil
	}
	copies, err = all(x.Copies, e.ExpireCopies)
	if err == nil {
		dead, err = all(x.Dead, e.ExpireDead)
	}
	return copies, dead, err
}

// Start makes a pass after a minute, and then one every hour, until stop is called. Any
// number of processes may do this at the same time.
func (x Expiry) Start(ctx context.Context, e Eraser, log *slog.Logger) (stop func()) {
	if !x.IsSet() {
		return func() {}
	}
	by := yekbar.Actor{Name: "yekbar", Reason: fmt.Sprintf("it was dead for more than %v (ExpireDead)", x.Dead)}
	return wait.Start(ctx, func(ctx context.Context) {
		for pause := time.Minute; wait.For(ctx, pause); pause = time.Hour {
			// A pass that is repeated finds only the rows that are left.
			dead := 0
			err := wait.Insist(ctx, func(ctx context.Context) error {
				_, n, err := x.Pass(ctx, e, by)
				dead += n
				return err
			})

			if dead > 0 {
				log.WarnContext(ctx, "dead messages have expired, and are never applied; yekbar audit lists them", "messages", dead)
			}
			if err != nil && ctx.Err() == nil {
				log.WarnContext(ctx, "expired copies or messages can't be removed; the next try is in an hour", "error", err)
			}
		}
	})
}
