package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/minutes"
	"github.com/yekbar-go/yekbar/internal/survey"
	"github.com/yekbar-go/yekbar/internal/wait"
)

// This file makes Config.FormerNames safe in a rolling deploy. A worker with the old name
// would not find claims that have moved, so they move only after it has ended.

const (
	// askFormerEvery is the pause between two looks at the workers of former names.
	askFormerEvery = time.Second
	// firstRowWithin is how long a worker that has just started needs to write its first row.
	firstRowWithin = 3 * time.Second
	// moveLateEvery is how often rows move that came under a former name after the rename.
	moveLateEvery = time.Minute
)

// awaitFormer waits while a worker with a former name lives. The worker is healthy
// meanwhile: otherwise a rollout would never stop the old ones.
func (w *Worker) awaitFormer(ctx context.Context) error {
	if len(w.config.FormerNames) == 0 || w.operator == nil {
		return nil
	}
	for began, logged := time.Now(), false; ; {
		looked := time.Now()
		all, err := survey.Consumers(ctx, w.operator)
		if err != nil {
			return err
		}
		signs, err := w.readSigns(ctx)
		if err != nil {
			return err
		}
		w.health.clear("database")
		mayRun := silent // an outage may just have ended, so silent workers get time to write again
		if time.Since(began) > 2*minutes.Every {
			mayRun = stirring
		}
		i := slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool {
			// A name that was renamed already has no SeenAt.
			return c.Name != w.p.Name() && slices.Contains(w.config.FormerNames, c.Name) &&
				(signs.of(c) >= mayRun || signs.now.Sub(c.SeenAt) < firstRowWithin)
		})
		if i < 0 && time.Since(looked) > firstRowWithin {
			continue // a worker may have started during so slow a look
		}
		if i < 0 {
			return nil
		}
		if !logged {
			logged = true
			w.log.Info("the worker waits until those with its former name have stopped; then it moves their claims", "former", all[i].Name)
		}
		if !all[i].Paused {
			w.warnOfTwoLines(ctx)
		}
		if !wait.For(ctx, askFormerEvery) {
			return ctx.Err()
		}
	}
}

// warnOfTwoLines warns if ordered effects wait under the new name. The old workers don't see them.
func (w *Worker) warnOfTwoLines(ctx context.Context) {
	twoLines := yekbar.Warning{
		Text: "effects with an ordering key were planned during a rolling rename, and later ones under the former name can overtake them",
		Mend: "stop the old release, and check the order of these calls. Next time, run yekbar pause on the former name first",
	}
	if !w.performsEffects() || w.holding == nil || slices.Contains(w.warnings.All(), twoLines) {
		return
	}
	if keys, err := w.holding.HeldKeys(ctx, w.p.Name()); err == nil && len(keys) > 0 { // after an error it is asked again
		w.warnings.Saw(w.log, twoLines)
	}
}

// confirmName returns a *yekbar.RenamedError if the consumer has another name now. Otherwise it
// moves late rows, such as effects that a process of the old release has planned. It passes
// no FormerNames, which would reverse a rename.
func (w *Worker) confirmName(ctx context.Context) error {
	if w.registry == nil {
		return nil
	}
	return w.registry.Register(ctx, yekbar.Registration{Consumer: w.p.Name()})
}

func wasRenamed(err error) bool { return errors.As(err, new(*yekbar.RenamedError)) }

// followRenames moves late rows. It also ends a worker that a rename has paused.
func (w *Worker) followRenames(ctx context.Context) {
	if len(w.config.FormerNames) == 0 && !w.paused.now() {
		return
	}
	if err := w.confirmName(ctx); wasRenamed(err) {
		w.fail(err)
	} else {
		w.noteChore(ctx, "rename", problemTexts["rename"], err)
	}
}
