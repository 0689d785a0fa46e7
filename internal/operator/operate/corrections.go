package operate

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
)

// A PastCorrection is a replay with which a person has changed a payload.
type PastCorrection struct {
	At       time.Time
	By       yekbar.Actor
	Old, New []byte
	KeepsNew bool // false: an earlier release has made it, which kept only the old payload
}

// PastCorrections returns the corrections of a step, oldest first. It leaves out those whose
// payloads were erased or have expired.
func (o *Operator) PastCorrections(ctx context.Context, step *lookup.Step) (all []PastCorrection, _ error) {
	// A bulk replay corrects nothing. So for most steps there is nothing to read.
	var names []string
	for _, e := range step.Events {
		if e.Kind == audit.Replay && e.Batch == "" {
			names = append(names, e.LoggedAs)
		}
	}

	for _, name := range lists.Distinct(names) {
		// The entries come newest first, so the entry of a correction follows that of its replay.
		for e, err := range o.store.Audit(ctx, yekbar.AuditFilter{Consumer: name, MessageID: step.MessageID}) {
			switch {
			case err != nil:
				return nil, err
			case e.Action == audit.Replay:
				all = append(all, PastCorrection{At: e.At, By: e.By, Old: e.Detail})
			case e.Action == audit.Correct && len(all) > 0:
				all[len(all)-1].New = e.Detail
				all[len(all)-1].KeepsNew = true
			}
		}
	}

	all = slices.DeleteFunc(all, func(c PastCorrection) bool { return c.Old == nil && c.New == nil })
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b PastCorrection) int { return a.At.Compare(b.At) })
	return all, nil
}
