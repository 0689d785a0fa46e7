package console

import (
	"fmt"
	"hash/crc32"
	"html/template"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// A change leads to an address that names its action, and that page shows it in a banner. But
// an address can be opened again, and things change while a page is open. So each page lists the
// actions that agree with its present state, in visit.agrees. No other action gets a banner, and
// the script hides a banner when a refresh no longer lists its action.

// bannerParameters are the parameters of an address that only its banner reads.
var bannerParameters = []string{"done", "changed", "skipped", "moved"}

// agreeingActions has the actions that can lead to each state of a message, without a setback.
var agreeingActions = map[string][]string{
	lookup.StepParked:    {audit.Replay, audit.Correct, audit.Again, audit.Done, audit.Due, audit.Restore},
	lookup.StepApplied:   {audit.Replay, audit.Correct, audit.Again, audit.Done, audit.Due},
	lookup.StepDead:      {audit.Restore},
	lookup.StepUnknown:   {audit.Restore},
	lookup.StepDiscarded: {audit.Discard, audit.OutboxDiscard},
	lookup.StepWaiting:   {audit.OutboxRetry, audit.OutboxRestore},
	lookup.StepSent:      {audit.OutboxRetry, audit.OutboxRestore},
}

// showResult leads the browser to the page that shows the result of a change of messages.
func (v *visit) showResult(r operate.Changes) error {
	// A list must know the messages, to see whether they have come back.
	var marks []string
	if page := pageOf(v.query); page == "failures" || page == "outbox" {
		for _, m := range r.Done[:min(len(r.Done), mostMarks)] {
			marks = append(marks, markOf(m.ID))
		}
	}

	action := r.Action
	if len(r.Done) > 0 && r.Done[0].Corrected {
		action = audit.Correct
	}
	return v.redirect(v.here("done", action, "changed", r.Changed, "skipped", r.NotChanged, "moved", strings.Join(marks, "-")))
}

// mostMarks is how many of the changed messages an address names.
const mostMarks = 20

// markOf stands for a message's ID, which may be too long for an address.
func markOf(id string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(id))) }

// wasMoved reports whether the change that led to this page has taken a message off its list.
func (v *visit) wasMoved(id string) bool {
	marks := v.query.Get("moved")
	return marks != "" && strings.Contains(marks, markOf(id))
}

// agreeWithFailures lets the page Failures show a banner, unless a changed message is back.
func (v *visit) agreeWithFailures(groups []*operate.Group) {
	// A message that was made due stays on its list.
	v.agrees = []string{audit.Due}

	for _, g := range groups {
		isBack := slices.ContainsFunc(g.Messages, func(m operate.Failure) bool { return v.wasMoved(m.MessageID) })
		if isBack && g.Consumer == v.query.Get("of") {
			return
		}
	}
	v.agrees = append(v.agrees, audit.Replay, audit.Discard, audit.Restore)
}

// banner returns the result of the change that led to this page, or nothing.
func (v *visit) banner() template.HTML {
	action, changed, skipped := v.query.Get("done"), v.number("changed"), v.number("skipped")
	switch {
	case !slices.Contains(v.agrees, action):
		return ""
	case action == audit.Pause && skipped > 0:
		return v.t("It was paused already.")
	case action == audit.Pause:
		return v.t("Paused. Within seconds its workers start no more messages.")
	case action == audit.Resume:
		return v.t("Resumed.")
	case changed == 0:
		return v.t("No message was left to change.")
	}

	name := v.actionName(action)
	if action == audit.Correct {
		name = v.s("Corrected and replayed")
	}
	text := v.t("{1}: {0} message.|{1}: {0} messages.", changed, name)
	if skipped > 0 {
		text += " " + v.t("{0} had been changed in the meantime, and was left alone.|{0} had been changed in the meantime, and were left alone.", skipped)
	}
	return text
}
