package console

import (
	"html/template"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
)

// mostGuides is how many levels of a story are indented.
const mostGuides = 8

// A step is a line of a story.
type step struct {
	*lookup.Step
	Level      int
	Guides     []string // for each level above it, how the tree's line is drawn
	Parent     bool
	Word, Icon string
	ShowID     bool
	Href       string
	Current    bool
	Late       time.Duration // 0: it is not late
	Note       template.HTML
	History    []event
}

type event struct {
	At   time.Time
	Text template.HTML
}

var kinds = map[string]look{
	"request":  {word: tr("Request"), icon: "http"},
	"message":  {word: tr("Message"), icon: "mail"},
	"consumer": {word: tr("Consumer"), icon: "db"},
	"effect":   {word: tr("Effect"), icon: "bolt"},
}

// steps lays a story out as a tree. current may be nil.
func (v *visit) steps(story *lookup.Story, current *lookup.Step) (all []step) {
	var above []*lookup.Step // the ancestors of a step
	var lines []string       // for each of them, whether a line leads on to its next sibling
	for i, s := range story.Steps {
		above, lines = above[:min(s.Depth, len(above))], lines[:min(s.Depth, len(lines))]
		rest := story.Steps[i+1:]
		corner, line := "last", ""
		if next := slices.IndexFunc(rest, func(o *lookup.Step) bool { return o.Depth <= s.Depth }); next >= 0 && rest[next].Depth == s.Depth {
			corner, line = "fork", "through"
		}
		one := step{
			Step: s, Level: s.Depth + 1, Parent: len(rest) > 0 && rest[0].Depth > s.Depth, Word: v.s(kinds[s.Kind].word), Icon: kinds[s.Kind].icon,
			ShowID: s.Kind != "consumer" || len(above) == 0, Href: href("message", "id", s.MessageID, "consumer", s.Name), Current: s == current,
		}
		if s.Kind == "message" {
			one.Href = href("message", "id", s.MessageID, "position", s.Position)
		}
		if len(above) > 0 {
			one.Guides = append(slices.Clone(lines[1:]), corner)
			one.Guides = one.Guides[max(0, len(one.Guides)-mostGuides):]
			parent := above[len(above)-1]
			if late := s.At.Sub(parent.At); s.State == "applied" && !parent.At.IsZero() && late > time.Minute {
				one.Late = late
			}
			one.ShowID = one.ShowID || s.ID != parent.ID
		}
		if s.State == "unclaimed" {
			one.Note = v.whyUnclaimed(s.Name)
		}
		for _, e := range s.Events {
			one.History = append(one.History, event{e.At, v.tell(e)})
		}
		all, above, lines = append(all, one), append(above, s), append(lines, line)
	}
	return all
}

func (v *visit) whyUnclaimed(consumer string) template.HTML {
	switch c := v.counted(consumer); {
	case c == nil:
	case c.Paused != nil:
		return v.t("It reads this topic, but is paused.")
	case c.SelfPaused != nil:
		return v.t("It reads this topic, but has paused itself.")
	case c.Silent:
		return v.t("It reads this topic, but none of its workers runs.")
	}
	return v.t("It reads this topic.")
}

// tell writes one event of a message.
func (v *visit) tell(e lookup.Event) template.HTML {
	bold := func(class, text string) template.HTML {
		return template.HTML(`<b class="` + class + `">` + escape(text) + "</b>")
	}
	var text template.HTML
	switch e.Kind {
	case "applied":
		return bold("good", v.s("Applied"))
	case "call":
		text = bold("doubt", v.s("The call began|{0} calls began", e.Attempts))
	case "failed":
		text = bold("wait", v.s("Failed"))
	case "died":
		text = bold("dead", v.s("Died"))
		if e.Reason == yekbar.ReasonUnknown {
			text = bold("doubt", v.s("No answer"))
		} else if e.Attempts > 1 {
			text = v.t("{0} after {1} attempts", text, e.Attempts)
		}
	default:
		text = bold("strong", v.actionName(e.Kind))
		if e.Batch != "" {
			text = link(href("replay", "batch", e.Batch), v.actionName(e.Kind))
		}
		if e.Kind == audit.Show {
			return v.t("{0} by {1}", text, e.By)
		}
		return v.t("{0} by {1}: “{2}”", text, e.By, e.Reason)
	}
	if e.Release != "" {
		text = v.t("{0} in release {1}", text, e.Release)
	}
	if e.Error != "" {
		text += ": " + v.fault(e.Error)
	}
	return text
}
