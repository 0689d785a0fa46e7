package worker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/records/survey"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// This file makes Config.FormerNames safe in a rolling deploy. A worker with the old name
// would not find claims that have moved, so a rename has three steps:
//
//  1. It waits until those workers seem to have ended.
//  2. It pauses the old name, for longer than any worker relies on its last look at the pause.
//     That stops a worker that the first step has overlooked.
//  3. It moves the claims, once none is open.

const (
	// askFormerEvery is the pause between two looks at the workers of former names.
	askFormerEvery = time.Second
	// firstRowWithin is how long a worker that has just started needs to write its first row.
	firstRowWithin = 3 * time.Second
	// openClaimsWithin is how long a move waits for open claims before it reports them.
	openClaimsWithin = 2 * time.Minute
	// moveLateEvery is how often rows move that came under a former name after the rename.
	moveLateEvery = time.Minute
	// moveWithin is how long a move may take before it counts as blocked. It is one call for all claims.
	moveWithin = 10 * time.Minute

	movingClaims = "moving the rows of former names"
)

// awaitFormer waits while a worker with a former name lives. The worker is ready
// meanwhile: otherwise a rollout would never stop the old ones.
func (w *Worker) awaitFormer(ctx context.Context) error {
	if len(w.config.FormerNames) == 0 || w.can.Operator == nil {
		return nil
	}
	for began, logged := time.Now(), false; ; {
		all, err := survey.Consumers(ctx, w.can.Operator)
		if err != nil {
			return err
		}
		signs, err := w.readSigns(ctx)
		if err != nil {
			return err
		}
		w.startGoesOn("the look at the workers of former names", startPatience)
		mayRun := silent // an outage may just have ended, so silent workers get time to write again
		if time.Since(began) > 2*minutes.Every {
			mayRun = stirring
		}
		i := slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool {
			// A name that was renamed already has no SeenAt.
			return c.Name != w.p.Name() && slices.Contains(w.config.FormerNames, c.Name) &&
				(signs.of(c) >= mayRun || signs.now.Sub(c.SeenAt) < firstRowWithin)
		})
		if i < 0 {
			return nil
		}
		if !logged {
			logged = true
			w.health.awaitedFormer.Store(true)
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
		Mend: "stop the old release, and check the order of these calls. Next time, pause the former name first" + warning.EndsWithRestart,
	}
	if !w.performsEffects() || w.can.Holding == nil || slices.Contains(w.warnings.All(), twoLines) {
		return
	}
	if keys, err := w.can.Holding.HeldKeys(ctx, w.p.Name()); err == nil && len(keys) > 0 { // after an error it is asked again
		w.warnings.Saw(w.log, twoLines)
	}
}

// naming registers the consumer's name. As a chore, it follows renames while the worker runs.
type naming struct {
	registry  yekbar.RegistryStore // nil: the store keeps no names
	consumer  string
	hasFormer bool // Config.FormerNames is set
	paused    *operatorPause
	health    choreHealth
	log       *slog.Logger
	fail      func(error) // ends the worker
}

// take registers the consumer, and makes the second and third step of a rename. Only its
// first call passes FormerNames: a later one could reverse a newer rename.
func (n *naming) take(ctx context.Context, r yekbar.Registration) error {
	r.Consumer = n.consumer
	r.PauseFirst = true
	err := n.registry.Register(ctx, r)
	for began, pause := time.Now(), settings.RenameNotice; errors.Is(err, settings.ErrMoveWaits); pause = askFormerEvery {
		if time.Since(began) > openClaimsWithin && n.health.set("rename", err) {
			n.log.Error("the rename still waits for open transactions", "error", err)
		}
		if !wait.For(ctx, pause) {
			return ctx.Err()
		}
		err = n.registry.Register(ctx, yekbar.Registration{Consumer: r.Consumer})
	}
	if err == nil {
		n.health.clear("rename")
	}
	return err
}

// confirm returns a *yekbar.RenamedError if the consumer has another name now, and
// settings.ErrMoveWaits if its claims may still have another.
func (n *naming) confirm(ctx context.Context) error {
	if n.registry == nil {
		return nil
	}
	return n.registry.Register(ctx, yekbar.Registration{Consumer: n.consumer, PauseFirst: true})
}

func wasRenamed(err error) bool { return errors.As(err, new(*yekbar.RenamedError)) }

// follow moves late rows, such as effects that a process of the old release has planned.
// It also ends a worker that a rename has paused.
func (n *naming) follow(ctx context.Context) {
	if n.registry == nil || (!n.hasFormer && !n.paused.now()) {
		return
	}
	n.health.watch("rename", movingClaims, moveWithin)
	defer n.health.unwatch("rename")
	if err := n.take(ctx, yekbar.Registration{}); wasRenamed(err) {
		n.fail(err)
	} else {
		n.health.note(ctx, "rename", problemTexts["rename"], err)
	}
}
