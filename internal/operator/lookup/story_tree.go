package lookup

import (
	"cmp"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// maxEvents bounds the events of a step.
const maxEvents = 30

// arrange turns the nodes into the steps of the story.
func (s *storyteller) arrange() {
	for _, n := range s.nodes {
		if n.link != nil && n.link.CauseID != "" {
			n.hangUnder(s.byKey[s.causeOf(n.link)])
		}
	}
	children, steps := map[*node][]*node{}, map[*node]*Step{}
	for _, n := range s.nodes {
		if n.parent == nil && s.kindOf(n) == StepConsumer {
			n.hangUnder(s.messageOf(n))
		}
		children[n.parent], steps[n] = append(children[n.parent], n), s.step(n)
	}
	var descend func(parent *node, depth int)
	descend = func(parent *node, depth int) {
		for _, n := range inOrder(children[parent], steps) {
			steps[n].Depth = depth
			s.story.Steps = append(s.story.Steps, steps[n])
			descend(n, depth+1)
		}
	}
	descend(nil, 0)
	s.story.Incomplete = s.incomplete()
}

// hangUnder sets the parent of n, unless that would close a cycle.
func (n *node) hangUnder(parent *node) {
	if !parent.descendsFrom(n) {
		n.parent = parent
	}
}

func (n *node) descendsFrom(ancestor *node) bool {
	for n != nil && n != ancestor {
		n = n.parent
	}
	return n != nil
}

// isCopyOf reports whether a claim can be that of a message.
func (n *node) isCopyOf(m *node) bool { return n.key == m.key || n.mayBe(m.Identity) }

// messageOf returns the message that a consumer has got, or nil. Several can have its ID,
// for example if a handler passes its message on to another topic.
func (s *storyteller) messageOf(n *node) (best *node) {
	topics, bestScore := s.consumer(n.name).topics, -1
	for _, m := range s.nodes {
		if !m.message || !n.isCopyOf(m) || m.descendsFrom(n) {
			continue
		}
		score := 0
		for _, fits := range []bool{m.Source == n.Source, m.name == n.Scope, slices.Contains(topics, m.name)} {
			score *= 2
			if fits {
				score++
			}
		}
		if score > bestScore {
			best, bestScore = m, score
		}
	}
	return best
}

// inOrder sorts siblings by their time, and those without one last. A conflict follows the
// claim that has its ID.
func inOrder(siblings []*node, steps map[*node]*Step) []*node {
	type group struct{ name, id string }
	first := map[group]time.Time{}
	byTime := func(a, b time.Time) int {
		if a.IsZero() || b.IsZero() {
			return b.Compare(a)
		}
		return a.Compare(b)
	}
	for _, n := range siblings {
		at := steps[n].At
		if n.link != nil {
			at = n.link.At // an effect stays in its place when its state changes
		}
		if g := (group{n.name, n.ID}); byTime(at, first[g]) < 0 {
			first[g] = at
		}
	}
	slices.SortStableFunc(siblings, func(a, b *node) int {
		return cmp.Or(byTime(first[group{a.name, a.ID}], first[group{b.name, b.ID}]), cmp.Compare(a.name, b.name), cmp.Compare(a.ID, b.ID),
			cmp.Compare(hashLast(a), hashLast(b)), byTime(steps[a].At, steps[b].At))
	})
	return siblings
}

func hashLast(n *node) int {
	if trail.IsHash(n.key) {
		return 1
	}
	return 0
}

func (s *storyteller) kindOf(n *node) string {
	switch {
	case n.message:
		return StepMessage
	case n.link != nil, n.record != nil && (n.record.HeldAs == yekbar.ReasonPlanned || n.record.HeldAs == yekbar.ReasonUnknown):
		return StepEffect // before its first worker has started, only these show it
	case isRoute(n.Prefix) && s.consumer(n.name).Subscription == "":
		return StepRequest
	}
	return s.consumer(n.name).kind
}

func (s *storyteller) step(n *node) *Step {
	step := &Step{Kind: s.kindOf(n), Name: n.name, MessageID: n.key, ID: n.ID, Asked: s.isAskedNode(n)}
	var now []Event // what the present state shows
	if n.message {
		now = n.describeMessage(step)
	} else {
		now = n.describeClaim(step, s.consumer(n.name).Watermark)
	}
	last := n.lastOf(append(audit.With(audit.Copy, audit.OutboxCopy), audit.Erase, audit.Expire)...)
	step.Erased = last == audit.Erase || last == audit.Expire
	step.Events = timeline(n.history, now)
	if step.State == StepApplied && len(step.Events) > 0 {
		step.Events = insertByTime(step.Events, Event{At: step.At, Kind: "applied"})
	}
	step.Events = step.Events[max(0, len(step.Events)-maxEvents):]
	return step
}

func (n *node) describeMessage(step *Step) []Event {
	if n.link != nil {
		step.At = n.link.At
	}
	row := n.row
	switch {
	case row != nil:
		step.State, step.Position, step.At = row.State, row.Position, cmp.Or(step.At, row.AddedAt)
		if row.State == StepDead {
			return failures(row.Errors, Event{Kind: "died", Attempts: row.Attempts})
		} else if len(row.Errors) > 0 {
			return failures(row.Errors, Event{Kind: "failed", Attempts: row.Attempts})
		}
	case audit.Of(n.lastOf(audit.Where(audit.Action.MovesOutgoing)...)).Content == audit.OutboxCopy:
		step.State = StepDiscarded
	default:
		step.State = StepSent // the relay deletes what it has sent
	}
	return nil
}

// lastOf returns the last one of some actions that was done, or "".
func (n *node) lastOf(actions ...string) string {
	for _, e := range n.history {
		if slices.Contains(actions, e.Action) {
			return e.Action
		}
	}
	return ""
}

func (n *node) describeClaim(step *Step, watermark time.Time) (events []Event) {
	r := cmp.Or(n.record, &trail.Record{})
	step.State = string(r.State)
	step.At = r.At
	step.HeldAs = r.HeldAs
	switch {
	case r.State == "" && r.Attempts > 0:
		step.State = StepFailing
	case n.expected && n.lastOf(audit.Forget) == "" && !n.parent.addedBefore(watermark):
		step.State = StepUnclaimed
	case r.State == "":
		step.State = StepGone
	case r.State == yekbar.StateDead && r.HeldAs == "":
		step.State = StepDiscarded
	case r.State == yekbar.StateApplied && n.lastOf(audit.Outdated, audit.Forget) == audit.Outdated:
		step.State = StepOutdated
	case r.HeldAs == yekbar.ReasonUnknown:
		step.State = StepUnknown
	}
	if r.State == yekbar.StateDead && r.HeldAs != "" {
		events = failures(r.Errors, Event{At: r.HeldAt, Kind: "died", Reason: r.HeldAs, Attempts: r.Attempts})
	} else if r.State == yekbar.StateApplied && r.Attempts > 0 {
		events = failures(r.Errors, Event{Kind: "failed", Attempts: r.Attempts})
	} else if r.Attempts > 0 || len(r.Errors) > 0 {
		events = failures(r.Errors, Event{At: cmp.Or(r.HeldAt, r.At), Kind: "failed", Attempts: r.Attempts})
	}
	if c := n.calls; c.Calls > 0 {
		events = insertByTime(events, Event{At: c.CalledAt, Kind: "call", Attempts: c.Calls})
	}
	return events
}

func (n *node) addedBefore(t time.Time) bool {
	return (n.link != nil && n.link.At.Before(t)) || (n.row != nil && n.row.AddedAt.Before(t))
}

// failures returns the event of the last error. Each other error that differs stands
// before it, with the time at which it first happened, if that is known.
func failures(errs []string, newest Event) (events []Event) {
	if len(errs) > 0 {
		newest.Error = errs[len(errs)-1]
	}
	text, stamp := plain.Unstamp(newest.Error)
	newest.At = cmp.Or(newest.At, stamp.At)
	newest.Release = stamp.Release
	told := []string{text}
	for _, err := range errs {
		if text, stamp := plain.Unstamp(err); !slices.Contains(told, text) {
			told = append(told, text)
			events = append(events, Event{At: stamp.At, Kind: "failed", Error: err, Release: stamp.Release})
		}
	}
	return append(events, newest)
}

// timeline merges audit entries, the failures that they have erased, and the events of the
// present state.
func timeline(history []yekbar.AuditEntry, now []Event) (events []Event) {
	history = slices.SortedFunc(slices.Values(history), func(a, b yekbar.AuditEntry) int { return cmp.Compare(a.ID, b.ID) })
	// After a restore or a stopped replay, the same death is recorded twice.
	addFailures := func(more []Event) {
		last := more[len(more)-1]
		if !slices.ContainsFunc(events, func(e Event) bool { return e.Kind == last.Kind && e.Error == last.Error && e.At.Equal(last.At) }) {
			events = insertByTime(events, more...)
		}
	}
	for _, e := range history {
		if e.HeldAs != "" && yekbar.StateOf(e.HeldAs) == yekbar.StateDead {
			addFailures(failures(e.Errors, Event{At: e.HeldAt, Kind: "died", Reason: e.HeldAs, Attempts: e.Attempts}))
		} else if len(e.Errors) > 0 {
			addFailures(failures(e.Errors, Event{At: e.HeldAt, Kind: "failed", Attempts: e.Attempts}))
		}
		events = append(events, Event{At: e.At, Kind: e.Action, By: e.By.Name, Reason: e.By.Reason, Batch: e.Batch})
	}
	if len(now) > 0 {
		addFailures(now)
	}
	return events
}

// insertByTime inserts events together, at the time of the last one. Events without a time
// stay right before the event that follows them.
func insertByTime(events []Event, more ...Event) []Event {
	at, i := more[len(more)-1].At, len(events)
	for !at.IsZero() && i > 0 && (events[i-1].At.After(at) || (events[i-1].At.IsZero() && i < len(events))) {
		i--
	}
	return slices.Insert(events, i, more...)
}
