package sim

import (
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// skipOffset is a person who skips a message at the broker. The next worker takes that for a
// restore, and the person clears its alarm. That comes before the storm, whose workers must all
// start, and whose restore must still be noticed.
func (w *world) skipOffset() {
	w.runBriefly("")
	w.acknowledgeByHand(1)

	var p *process
	w.locked(func() {
		w.log("*** a person has skipped an offset")
		w.looksRestored = true
		p = w.newMistaken(&mistake{"a start after a skipped offset", w.releases[0], consumerRole, settings.NothingRestored, func() bool { return true }})
		p.sheltered = true
	})
	p.runChecks()
	w.locked(func() {
		if w.openAlarm() != "" {
			w.occurred("alarm: after a skipped offset")
		}
	})

	insist(w, "recover --nothing-restored", func(p *process, o *operate.Operator) (*operate.Plan[recovering.NothingRestored], error) {
		return recovering.PlanNothingRestored(p.ctx, o)
	})
	w.locked(func() {
		w.looksRestored = false
		if w.openAlarm() != "" || w.stillPaused() != nil {
			w.violate("false alarm", "a person has said that nothing was restored, but the alarm or its pause stays")
		}
	})
}
