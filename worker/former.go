package worker

import (
	"context"
	"errors"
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
	// moveWithin is how long a move may take before it counts as blocked. It is one call for all claims.
	moveWithin = 10 * time.Minute

	movingClaims = "moving the rows of former names"
)

// awaitFormer waits while a worker with a former name lives. The worker is ready
// meanwhile: otherwise a rollout would never stop the old ones.
func (d *deployChecks) awaitFormer(ctx context.Context) error {
	if len(d.formerNames) == 0 || d.can.Operator == nil {
		return nil
	}
	for began, logged := time.Now(), false; ; {
		all, err := survey.Consumers(ctx, d.can.Operator)
		if err != nil {
			return err
		}
		signs, err := d.readSigns(ctx)
		if err != nil {
			return err
		}
		d.health.startGoesOn("the look at the workers of former names", startPatience)
		mayRun := silent // an outage may just have ended, so silent workers get time to write again
		if time.Since(began) > 2*minutes.Every {
			mayRun = stirring
		}
		i := slices.IndexFunc(all, func(c yekbar.ConsumerStatus) bool {
			// A name that was renamed already has no SeenAt.
			return c.Name != d.consumer && slices.Contains(d.formerNames, c.Name) &&
				(signs.of(c) >= mayRun || signs.now.Sub(c.SeenAt) < firstRowWithin)
		})
		if i < 0 {
			return nil
		}
		if !logged {
			logged = true
			d.awaitedFormer.Store(true)
			d.log.Info("the worker waits until those with its former name have stopped; then it moves their claims", "former", all[i].Name)
		}
		if !all[i].Paused {
			d.warnOfTwoLines(ctx)
		}
		if !wait.For(ctx, askFormerEvery) {
			return ctx.Err()
		}
	}
}

// warnOfTwoLines warns if ordered effects wait under the new name. The old workers don't see them.
func (d *deployChecks) warnOfTwoLines(ctx context.Context) {
	twoLines := yekbar.Warning{
		Text: "effects with an ordering key were planned during a rolling rename, and later ones under the former name can overtake them",
		Mend: "stop the old release, and check the order of these calls. Next time, pause the former name first" + warning.EndsWithRestart,
	}
	if !d.forEffects || d.can.Holding == nil || slices.Contains(d.warnings.All(), twoLines) {
		return
	}
	if keys, err := d.can.Holding.HeldKeys(ctx, d.consumer); err == nil && len(keys) > 0 { // after an error it is asked again
		d.warnings.Saw(d.log, twoLines)
	}
}

// take registers the consumer, and makes the second and third step of a rename. Only its
// first call passes FormerNames: a later one could reverse a newer rename.
func (d *deployChecks) take(ctx context.Context, r yekbar.Registration) error {
	r.Consumer = d.consumer
	r.PauseFirst = true
	err := d.can.Registry.Register(ctx, r)
	for began, pause := time.Now(), settings.RenameNotice; errors.Is(err, settings.ErrMoveWaits); pause = askFormerEvery {
		if time.Since(began) > openClaimsWithin && d.health.set("rename", err) {
			d.log.Error("the rename still waits for open transactions", "error", err)
		}
		if !wait.For(ctx, pause) {
			return ctx.Err()
		}
		err = d.can.Registry.Register(ctx, yekbar.Registration{Consumer: r.Consumer})
	}
	if err == nil {
		d.health.clear("rename")
	}
	return err
}

// confirmName returns a *yekbar.RenamedError if the consumer has another name now, and
// settings.ErrMoveWaits if its claims may still have another.
func (d *deployChecks) confirmName(ctx context.Context) error {
	if d.can.Registry == nil {
		return nil
	}
	return d.can.Registry.Register(ctx, yekbar.Registration{Consumer: d.consumer, PauseFirst: true})
}

func wasRenamed(err error) bool { return errors.As(err, new(*yekbar.RenamedError)) }

// follow moves late rows, such as effects that a process of the old release has planned.
// It also ends a worker that a rename has paused.
func (d *deployChecks) follow(ctx context.Context) {
	if d.can.Registry == nil || (len(d.formerNames) == 0 && !d.paused.now()) {
		return
	}
	d.health.watch("rename", movingClaims, moveWithin)
	defer d.health.unwatch("rename")
	if err := d.take(ctx, yekbar.Registration{}); wasRenamed(err) {
		d.fail(err)
	} else {
		d.health.note(ctx, "rename", problemTexts["rename"], err)
	}
}

// register stores which consumer reads which subscription, and moves the claims
// of former names.
func (d *deployChecks) register(ctx context.Context) error {
	if d.can.Registry == nil {
		return nil
	}
	d.health.watch("start", "the registration", startPatience)
	if err := d.findOtherConsumers(ctx); err != nil {
		return err
	}
	if err := d.awaitFormer(ctx); err != nil { // in this step, so that it looks again after an outage
		return err
	}
	if len(d.formerNames) > 0 {
		d.health.watch("start", movingClaims, moveWithin)
	}
	return d.take(ctx, yekbar.Registration{Subscription: d.caps.Subscription, FormerNames: d.formerNames})
}

// hasAwaitedFormer reports whether the worker has had to wait for those of a former name.
func (d *deployChecks) hasAwaitedFormer() bool { return d.awaitedFormer.Load() }

// moveLateEvery is how often rows move that came under a former name after the rename.
const moveLateEvery = time.Minute
