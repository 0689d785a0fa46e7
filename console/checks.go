package console

import (
	"html/template"
	"slices"
	"time"
)

// briefWait is how long a page waits for the checks. Then it says that they are running.
const briefWait = 200 * time.Millisecond

type checksPage struct {
	Err     error
	Pending bool
	All     []check // the worst first
	Passed  int
	Made    int    // all but the skipped ones
	Worst   *check // nil: all pass
}

type check struct {
	Finding
	Text template.HTML
}

func (f Finding) bad() bool { return f.Level != "ok" && f.Level != "skipped" }

// newChecks returns the findings of the checks. It waits for new ones for at most wait.
func (v *visit) newChecks(wait time.Duration) checksPage {
	found := v.findings(wait)
	p := checksPage{Err: found.Err, Pending: found.Value == nil && found.Err == nil}

	for _, f := range found.Value {
		if f.Level != "skipped" {
			p.Made++
		}
		if f.Level == "ok" {
			p.Passed++
		}

		p.All = append(p.All, check{f, v.findingText(f)})
	}

	badness := func(c check) int { return slices.Index([]string{"ok", "skipped", "warning", "problem"}, c.Level) }
	slices.SortStableFunc(p.All, func(a, b check) int { return badness(b) - badness(a) })
	if len(p.All) > 0 && p.All[0].bad() {
		p.Worst = &p.All[0]
	}
	return p
}

// findingText returns what this user may see of a finding. One that has not passed may quote an error.
func (v *visit) findingText(f Finding) template.HTML {
	switch {
	case f.Level == "ok" || v.user.SeeData:
		return v.told(f.Text)
	case f.Summary != "":
		return v.told(f.Summary)
	}
	return v.t("Text hidden")
}

func (v *visit) checks() error {
	wait := briefWait
	if v.query.Has("wait") {
		wait = 2 * v.lengthen(checking).limit
	}
	return v.render("checks", v.s("Checks"), v.newChecks(wait))
}
