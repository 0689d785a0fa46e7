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

// steps lays a story out as a tree. The story lists each step before its children. current may be nil.
func (v *visit) steps(story *lookup.Story, current *lookup.Step) (all []step) {
	// ancestors leads from the root to the parent of a step. For each ancestor, lines says whether a
	// line runs on to its next sibling.
	var ancestors []*lookup.Step
	var lines []string

	for i, s := range story.Steps {
		depth := min(s.Depth, len(ancestors))
		ancestors = ancestors[:depth]
		lines = lines[:depth]

		rest := story.Steps[i+1:]
		corner := "last"
		line := ""
		if hasNextSibling(s, rest) {
			corner = "fork"
			line = "through"
		}

		one := v.newStep(s)
		one.Current = s == current
		one.Parent = len(rest) > 0 && rest[0].Depth > s.Depth

		// A root has no guides, and adds none to its descendants.
		if depth > 0 {
			guides := append(slices.Clone(lines[1:]), corner)
			one.Guides = guides[max(0, len(guides)-mostGuides):]
			one.compareWith(ancestors[depth-1])
		}

		all = append(all, one)
		ancestors = append(ancestors, s)
		lines = append(lines, line)
	}
	return all
}

// hasNextSibling reports whether one of the steps after s has the same parent.
func hasNextSibling(s *lookup.Step, rest []*lookup.Step) bool {
	next := slices.IndexFunc(rest, func(other *lookup.Step) bool { return other.Depth <= s.Depth })
	return next >= 0 && rest[next].Depth == s.Depth
}

// newStep fills in everything that doesn't depend on the other steps.
func (v *visit) newStep(s *lookup.Step) step {
	kind := kinds[s.Kind]
	one := step{Step: s, Level: s.Depth + 1, Word: v.s(kind.word), Icon: kind.icon, ShowID: true}

	if s.Kind == "message" {
		one.Href = href("message", "id", s.MessageID, "position", s.Position)
	} else {
		one.Href = href("message", "id", s.MessageID, "consumer", s.Name)
	}

	if s.State == "unclaimed" {
		one.Note = v.whyUnclaimed(s.Name)
	}
	for _, e := range s.Events {
		one.History = append(one.History, event{e.At, v.tell(e)})
	}
	return one
}

// compareWith marks a step that was applied long after its parent. It hides the ID of a consumer's
// step if the parent has the same ID.
func (s *step) compareWith(parent *lookup.Step) {
	delay := s.At.Sub(parent.At)
	isLate := !parent.At.IsZero() && delay > time.Minute
	if s.State == "applied" && isLate {
		s.Late = delay
	}

	s.ShowID = s.Kind != "consumer" || s.ID != parent.ID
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
		return v.tellAction(e)
	}

	if e.Release != "" {
		text = v.t("{0} in release {1}", text, e.Release)
	}
	if e.Error != "" {
		text += ": " + v.fault(e.Error)
	}
	return text
}

// tellAction writes an event whose kind is an action of the audit log.
func (v *visit) tellAction(e lookup.Event) template.HTML {
	action := bold("strong", v.actionName(e.Kind))
	if e.Batch != "" {
		action = link(href("replay", "batch", e.Batch), v.actionName(e.Kind))
	}

	if e.Kind == audit.Show {
		return v.t("{0} by {1}", action, e.By)
	}
	return v.t("{0} by {1}: “{2}”", action, e.By, v.reasonBy(e.By, e.Reason))
}

func bold(class, text string) template.HTML {
	return template.HTML(`<b class="` + class + `">` + escape(text) + "</b>")
}
