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
	rank         int
	Class, Icon  string
	Title, Text  template.HTML
	Since        string
	Button, Href string
}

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

func (v *visit) needs(rows []row, p overviewPage, dead operate.Failures, replays []operate.Batch) (all []need) {
	for _, r := range rows {
		all = append(all, v.needsOf(r)...)
	}
	if total, _, _ := v.totals(); total.N > 0 {
		all = append(all, v.deadNeed(total, dead, replays))
	}
	all = append(all, v.outboxNeeds(p)...)
	all = append(all, v.lossNeeds(p.losses.Value)...)
	for _, c := range p.Checks.All {
		switch {
		case c.Check == doctor.CheckLoss && c.Level == "problem":
			all = append(all, need{rankStopped, "dead", "warn", v.t("The database was restored"), c.Text, "", v.s("See the checks"), href("checks")})
		case c.Check == doctor.CheckSettings && c.Level == "warning":
			all = append(all, need{rankNotice, "wait", "warn", v.t("A setting has changed"), c.Text, "", v.s("See the checks"), href("checks")})
		}
	}
	// Many checks repeat the needs above.
	if worst := p.Checks.Worst; len(all) == 0 && worst != nil && worst.Level == "problem" {
		all = append(all, need{rankNotice, "dead", "warn", v.t("A check has found a problem"), worst.Text, "", v.s("See the checks"), href("checks")})
	}
	slices.SortStableFunc(all, func(a, b need) int { return a.rank - b.rank })
	return all
}

func (v *visit) needsOf(r row) (all []need) {
	add := func(rank int, class, icon string, title, text template.HTML, since string) {
		all = append(all, need{rank, class, icon, title, text, since, v.s("See the workers"), href("consumer", "name", r.Name)})
	}
	switch {
	case r.State == "self-paused":
		text, began := v.t("New messages wait in the broker, and none becomes dead."), time.Time{}
		if w := r.worker(operate.WorkerSelfPaused); w != nil {
			began = w.Since
			if n := len(r.Series.Releases); n > 0 && began.Sub(r.Series.Releases[n-1].At).Abs() < 15*time.Minute {
				text = v.t("It began with release {0}.", r.Series.Releases[n-1].Name) + " " + text
			}
		}
		add(rankStopped, "dead", "pause", v.t("{0} has paused itself: every message fails", r.Name), text+v.lastError(r), v.since(began))
	case r.State == "unhealthy":
		w := r.worker(operate.WorkerUnhealthy)
		add(rankStopped, "dead", "warn", v.t("A worker of {0} is unhealthy", r.Name), problems(w), v.since(w.Since))
	case r.State == "no-worker" && (r.Parked > 0 || v.now.Sub(r.SeenAt.Time) < retiredAfter):
		add(rankStopped, "wait", "warn", v.t("No worker of {0} runs", r.Name), v.t("Its messages wait until one is started."), v.since(r.SeenAt.Time))
	case r.State == "paused":
		add(rankNotice, "wait", "pause", v.t("{0} is paused", r.Name), v.t("Paused by {0}: “{1}”", r.Paused.By, r.Paused.Reason), v.since(r.Paused.At.Time))
		all[0].Button = v.s("See the pause")
	case r.Stall != nil:
		all = append(all, need{rankStopped, "wait", "clock", v.t("{0} makes no progress", r.Name), v.t("Attempts fail, and none succeeds.") + v.lastError(r),
			v.since(r.Stall.Since.Time), v.s("See why they fail"), href("failures", "state", "parked", "consumer", r.Name)})
	case r.Behind():
		add(rankNotice, "wait", "clock", v.t("{0} is {1} behind", r.Name, v.duration(r.Series.Lag)), v.t("Its messages are that old when a worker gets them."), "")
	}
	if r.Series != nil && r.Series.SlowTenants.Count > 0 {
		title := v.t("{0} tenant of {1} is slow|{0} tenants of {1} are slow", int64(r.Series.SlowTenants.Count), r.Name)
		all = append(all, need{rankNotice, "wait", "clock", title, v.slowTenants(r.Series),
			"", v.s("See why they fail"), href("failures", "state", "parked", "consumer", r.Name)})
	}
	if r.unfit != nil {
		if text := r.unfit().Value; text != "" {
			all = append(all, need{rankDead, "wait", "warn", v.t("Messages of {0} don’t fit the database", r.Name), v.t("Last error: {0}", v.fault(text)),
				"", v.s("See why they fail"), href("failures", "state", "parked", "consumer", r.Name)})
		}
	}
	if r.Unknown > 0 {
		all = append(all, need{rankUnknown, "doubt", "ask", v.t("{0} call of {1} may have been made|{0} calls of {1} may have been made", r.Unknown, r.Name),
			v.t("No answer came, so Yekbar doesn’t call again. Look at the other system, then decide."), v.oldest(r.OldestUnknown), v.s("Decide"), v.firstUnknown(r.Name)})
	}
	return all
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

func (v *visit) deadNeed(total count, dead operate.Failures, replays []operate.Batch) need {
	var oldest time.Time
	for _, c := range v.summary.Consumers {
		if c.Dead > c.Unknown && (oldest.IsZero() || c.OldestDead.Before(oldest)) {
			oldest = c.OldestDead
		}
	}
	n := need{rankDead, "dead", "dead", v.t("{0} message is dead|{0} messages are dead", total), "", v.oldest(oldest), v.s("See the causes"), href("failures")}
	i := slices.IndexFunc(dead.Groups, func(g *operate.Group) bool { return g.HeldAs != yekbar.ReasonUnknown })
	if i < 0 {
		n.Text = v.t("Their causes could not be read.")
		return n
	}
	g := dead.Groups[i]
	if size := int64(len(g.Messages)); size > 1 && size < total.N {
		n.Title = v.t("{0} messages are dead, {1} of them from one cause", total, count{size, slices.Contains(dead.Cut, g.Consumer)})
	}
	n.Text = v.t("{0} in {1}. The last one died {2} ago.", v.causeName(g), g.Consumer, v.age(newest(g.Messages)))
	if b := lastReplay(g, replays); b != nil && b.Waiting > 0 {
		n.Text += " " + link(href("replay", "batch", b.ID), v.s("A replay is running."))
	} else if b != nil {
		n.Text += " " + v.t("The last replay applied {0} of {1}.", b.Applied, b.Messages)
	}
	return n
}

func problems(w *operate.Worker) template.HTML {
	return english(template.HTML(escape(strings.Join(w.Problems, "; "))))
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
