package operate

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// IsCopy reports whether effects and relays are paused because the database is a copy. After an
// error it is false: doctor reports tables that can't be read.
func (o *Operator) IsCopy(ctx context.Context) bool {
	isCopy, _ := o.store.IsCopy(ctx)
	return isCopy
}

// AcceptCopy ends the pause of a copy, and reports whether there was one.
func (o *Operator) AcceptCopy(ctx context.Context) (wasCopy bool, err error) {
	wasCopy, err = o.store.IsCopy(ctx)
	if errors.Is(err, yekbar.ErrSchema) {
		return false, nil // incomplete tables must not keep a command from its other work
	}
	if err != nil || !wasCopy {
		return false, err
	}
	return true, o.store.AcceptCopy(ctx)
}

// showCopy marks the effects of a copy as paused. That pause is not stored, so the result is only
// for showing.
func (o *Operator) showCopy(ctx context.Context, all []yekbar.ConsumerStatus) {
	if !o.IsCopy(ctx) {
		return
	}
	for i, c := range all {
		if IsEffect(c) && !c.Paused {
			all[i].Paused = true
			all[i].PausedBy = recovery.CopyActor()
			all[i].PausedAt = time.Time{}
		}
	}
}

func copyStandstill() Standstill {
	by := recovery.CopyActor()
	return Standstill{Subject: "copy", Pause: Pause{By: by.Name, Reason: by.Reason}, Text: recovery.CopyText, Mend: recovery.CopyMend}
}
