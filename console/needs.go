package console

import (
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// A need is something that waits for a person.
type need struct {
	rank        int
	Class, Icon string
	Title, Text template.HTML
	Since       string
	button
}

// A button leads to the page on which a person deals with a need.
type button struct{ Button, Href string }

// The ranks of needs, the worst first: work that stands still, money in doubt, single
// messages, and then what may be intended.
const (
	rankStopped = iota
	rankUnknown
	rankDead
	rankNotice
)

// retiredAfter is how long a consumer without a worker and without parked messages is missed.
const retiredAfter = 24 * time.Hour

// needs returns all needs of the overview, the worst first.
func (v *visit) needs(rows []row, p overviewPage, dead operate.Failures, replays []operate.Batch) (all []need) {
	for _, r := range rows {
		all = append(all, v.needsOf(r)...)
	}
	if total, _, _ := v.totals(); total.N > 0 {
		all = append(all, v.deadNeed(total, dead, replays))
	}
	all = append(all, v.outboxNeeds(p)...)
	all = append(all, v.lossNeeds(p.losses.Value)...)

	checkNeed := func(rank int, class string, title, text template.HTML) need {
		return need{rank: rank, Class: class, Icon: "warn", Title: title, Text: text, button: button{v.s("See the checks"), href("checks")}}
	}
	for _, c := range p.Checks.All {
		switch {
		case c.Check == doctor.CheckLoss && c.Level == "problem":
			all = append(all, checkNeed(rankStopped, "dead", v.t("The database was restored"), c.Text))
		case c.Check == doctor.CheckSettings && c.Level == "warning":
			all = append(all, checkNeed(rankNotice, "wait", v.t("A setting has changed"), c.Text))
		}
	}

	// Many checks repeat the needs above. So any other check is shown only if there is no need.
	worst := p.Checks.Worst
	hasProblem := worst != nil && worst.Level == "problem"
	if hasProblem && len(all) == 0 {
		all = append(all, checkNeed(rankNotice, "dead", v.t("A check has found a problem"), worst.Text))
	}

	slices.SortStableFunc(all, func(a, b need) int { return a.rank - b.rank })
	return all
}

// needsOf returns the needs of one consumer or effect, apart from its dead messages.
func (v *visit) needsOf(r row) []need {
	all := v.progressNeeds(r)

	if r.Series != nil && r.Series.SlowTenants.Count > 0 {
		all = append(all, need{
			rank: rankNotice, Class: "wait", Icon: "clock",
			Title:  v.t("{0} tenant of {1} is slow|{0} tenants of {1} are slow", int64(r.Series.SlowTenants.Count), r.Name),
			Text:   v.slowTenants(r.Series),
			button: v.toParked(r),
		})
	}

	if r.unfit != nil {
		if text := r.unfit().Value; text != "" {
			all = append(all, need{
				rank: rankDead, Class: "wait", Icon: "warn",
				Title:  v.t("Messages of {0} don’t fit the database", r.Name),
				Text:   v.t("Last error: {0}", v.fault(text)),
				button: v.toParked(r),
			})
		}
	}

	if waiting := r.Waiting(); waiting.N > 0 {
		all = append(all, need{
			rank: rankDead, Class: "wait", Icon: "clock",
			Title:  v.t("{0} message of {1} waits behind a dead letter|{0} messages of {1} wait behind a dead letter", waiting, r.Name),
			Text:   v.t("They have its ordering key, and go on when you have dealt with it."),
			button: v.toDead(r),
		})
	}

	if r.Unknown > 0 {
		all = append(all, need{
			rank: rankUnknown, Class: "doubt", Icon: "ask",
			Title:  v.t("{0} call of {1} may have been made|{0} calls of {1} may have been made", r.Unknown, r.Name),
			Text:   v.t("No answer came, so Yekbar doesn’t call again. Look at the other system, then decide."),
			Since:  v.oldest(r.OldestUnknown),
			button: button{v.s("Decide"), v.firstUnknown(r.Name)},
		})
	}
	return all
}

// progressNeeds returns at most one need: the main reason why a row stands still or is late.
func (v *visit) progressNeeds(r row) []need {
	toWorkers := button{v.s("See the workers"), href("consumer", "name", r.Name)}
	isRetired := r.Parked <= 0 && v.now.Sub(r.SeenAt.Time) >= retiredAfter

	switch {
	case r.State == "self-paused":
		text, began := v.explainSelfPause(r)
		return []need{{
			rank: rankStopped, Class: "dead", Icon: "pause",
			Title:  v.t("{0} has paused itself: every message fails", r.Name),
			Text:   text + v.lastError(r),
			Since:  v.since(began),
			button: toWorkers,
		}}

	case r.State == "unhealthy":
		w := r.worker(operate.WorkerUnhealthy)
		return []need{{
			rank: rankStopped, Class: "dead", Icon: "warn",
			Title:  v.t("A worker of {0} is unhealthy", r.Name),
			Text:   v.problems(w),
			Since:  v.since(w.Since),
			button: toWorkers,
		}}

	case r.State == "no-worker" && !isRetired:
		return []need{{
			rank: rankStopped, Class: "wait", Icon: "warn",
			Title:  v.t("No worker of {0} runs", r.Name),
			Text:   v.t("Its messages wait until one is started."),
			Since:  v.since(r.SeenAt.Time),
			button: toWorkers,
		}}

	case r.State == "paused":
		return []need{{
			rank: rankNotice, Class: "wait", Icon: "pause",
			Title:  v.t("{0} is paused", r.Name),
			Text:   v.t("Paused by {0}: “{1}”", r.Paused.By, v.reasonBy(r.Paused.By, r.Paused.Reason)),
			Since:  v.since(r.Paused.At.Time),
			button: button{v.s("See the pause"), toWorkers.Href},
		}}

	case r.Stall != nil:
		return []need{{
			rank: rankStopped, Class: "wait", Icon: "clock",
			Title:  v.t("{0} makes no progress", r.Name),
			Text:   v.t("Attempts fail, and none succeeds.") + v.lastError(r),
			Since:  v.since(r.Stall.Since.Time),
			button: v.toParked(r),
		}}

	case r.Behind():
		return []need{{
			rank: rankNotice, Class: "wait", Icon: "clock",
			Title:  v.t("{0} is {1} behind", r.Name, v.duration(r.Series.Lag)),
			Text:   v.t("Its messages are that old when a worker gets them."),
			button: toWorkers,
		}}
	}
	return nil
}

func (v *visit) toParked(r row) button {
	return button{v.s("See why they fail"), href("failures", "state", "parked", "consumer", r.Name)}
}

// toDead leads to the dead letters of a row. Unknown effects have a page of their own.
func (v *visit) toDead(r row) button {
	if r.Unknown > 0 && r.Unknown == r.Dead {
		return button{v.s("Decide"), v.firstUnknown(r.Name)}
	}
	return button{v.s("See the causes"), href("failures", "consumer", r.Name)}
}

// explainSelfPause returns the text about a row that has paused itself. began is zero unless the
// figures of a worker show the pause.
func (v *visit) explainSelfPause(r row) (text template.HTML, began time.Time) {
	text = v.t("New messages wait in the broker, and none becomes dead.")
	w := r.worker(operate.WorkerSelfPaused)
	if w == nil {
		return text, time.Time{}
	}

	// A release at about the same time is the likely cause.
	if releases := r.Series.Releases; len(releases) > 0 {
		latest := releases[len(releases)-1]
		if w.Since.Sub(latest.At).Abs() < 15*time.Minute {
			text = v.t("It began with release {0}.", latest.Name) + " " + text
		}
	}
	return text, w.Since
}

// slowTenants explains slow tenants. Their names come from messages, so they need User.SeeData.
func (v *visit) slowTenants(s *operate.Series) template.HTML {
	text := v.t("Messages of slow tenants hang, so they get only a part of the handlers.")
	if !v.user.SeeData {
		return text + " " + v.t("You lack the right to see their names.")
	}

	for _, name := range s.SlowTenants.Names {
		text += " " + code(name)
	}
	if s.SlowTenants.Count > len(s.SlowTenants.Names) {
		text += " …"
	}
	return text
}

// lastError returns a sentence to append, or nothing.
func (v *visit) lastError(r row) template.HTML {
	if text := r.LastError(); text != "" {
		return " " + v.t("Last error: {0}", v.fault(text))
	}
	return ""
}

// firstUnknown returns the address at which a person decides about an effect's unknown calls.
func (v *visit) firstUnknown(effect string) string {
	if all := v.readEffects(operate.EffectFilter{Effect: effect, State: operate.EffectUnknown})().Value.Effects; len(all) == 1 {
		return href("message", "id", all[0].MessageID, "consumer", effect)
	}
	return href("effects", "effect", effect, "state", operate.EffectUnknown)
}

// deadNeed returns the one need for the dead messages of all consumers. It names their largest
// cause. Unknown effects don't count here, because they have needs of their own.
func (v *visit) deadNeed(total count, dead operate.Failures, replays []operate.Batch) need {
	var oldest time.Time
	for _, c := range v.summary.Consumers {
		isOlder := oldest.IsZero() || c.OldestDead.Before(oldest)
		if c.Dead > c.Unknown && isOlder {
			oldest = c.OldestDead
		}
	}

	n := need{
		rank: rankDead, Class: "dead", Icon: "dead",
		Title:  v.t("{0} message is dead|{0} messages are dead", total),
		Since:  v.oldest(oldest),
		button: button{v.s("See the causes"), href("failures")},
	}

	// The largest group comes first.
	i := slices.IndexFunc(dead.Groups, func(g *operate.Group) bool { return g.HeldAs != yekbar.ReasonUnknown })
	if i < 0 {
		n.Text = v.t("Their causes could not be read.")
		return n
	}
	largest := dead.Groups[i]

	size := int64(len(largest.Messages))
	if size > 1 && size < total.N {
		mayBeMore := slices.Contains(dead.Cut, largest.Consumer)
		n.Title = v.t("{0} messages are dead, {1} of them from one cause", total, count{size, mayBeMore})
	}
	n.Text = v.t("{0} in {1}. The last one died {2} ago.", v.groupName(largest), largest.Consumer, v.age(newest(largest.Messages)))

	replay := lastReplay(largest, replays)
	if replay == nil {
		return n
	}
	if replay.Waiting > 0 {
		n.Text += " " + link(href("replay", "batch", replay.ID), v.s("A replay is running."))
	} else {
		n.Text += " " + v.t("The last replay applied {0} of {1}.", replay.Applied, replay.Messages)
	}
	return n
}

func (v *visit) problems(w *operate.Worker) template.HTML {
	return v.told(strings.Join(w.Problems, "; "))
}

func (v *visit) since(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return v.s("for {0}", v.age(t))
}

func (v *visit) oldest(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return v.s("oldest {0}", v.age(t))
}
