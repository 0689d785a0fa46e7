package lookup

import (
	"cmp"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/internal/text/plain"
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

	// A consumer's claim has no link. Its parent is the message that fits it best.
	children := map[*node][]*node{}
	steps := map[*node]*Step{}
	for _, n := range s.nodes {
		if n.parent == nil && s.kindOf(n) == StepConsumer {
			n.hangUnder(s.messageOf(n))
		}
		children[n.parent] = append(children[n.parent], n)
		steps[n] = s.step(n)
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

	if !s.onlyKeyed() {
		s.story.Incomplete = s.incomplete()
	}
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
	topics := s.consumer(n.name).topics
	bestScore := -1
	for _, m := range s.nodes {
		if !m.message || !n.isCopyOf(m) || m.descendsFrom(n) {
			continue
		}

		// Each match counts more than all matches after it together.
		score := 0
		for _, fits := range []bool{m.Source == n.Source, m.name == n.Scope, slices.Contains(topics, m.name)} {
			score *= 2
			if fits {
				score++
			}
		}
		if score > bestScore {
			best = m
			bestScore = score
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
		// With the time of its link, an effect stays in its place when its state changes.
		at := steps[n].At
		if n.link != nil {
			at = n.link.At
		}
		if g := (group{n.name, n.ID}); byTime(at, first[g]) < 0 {
			first[g] = at
		}
	}

	slices.SortStableFunc(siblings, func(a, b *node) int {
		return cmp.Or(
			byTime(first[group{a.name, a.ID}], first[group{b.name, b.ID}]),
			cmp.Compare(a.name, b.name),
			cmp.Compare(a.ID, b.ID),
			cmp.Compare(hashLast(a), hashLast(b)),
			byTime(steps[a].At, steps[b].At),
		)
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
	// Until the first worker of an effect has started, only a link or the reason shows its kind.
	heldAsEffect := n.record != nil &&
		(n.record.HeldAs == yekbar.ReasonPlanned || n.record.HeldAs == yekbar.ReasonUnknown)

	switch {
	case n.message:
		return StepMessage
	case n.link != nil || heldAsEffect:
		return StepEffect
	case isRoute(n.Prefix) && s.consumer(n.name).Subscription == "":
		return StepRequest
	}
	return s.consumer(n.name).kind
}

func (s *storyteller) step(n *node) *Step {
	step := &Step{Kind: s.kindOf(n), Name: n.name, MessageID: n.key, ID: n.ID, Asked: s.isAskedNode(n), Keyed: n.keyed}

	var present []Event
	if n.message {
		present = n.describeMessage(step)
	} else {
		present = n.describeClaim(step, s.consumer(n.name).Watermark)
	}

	last := n.lastOf(append(audit.With(audit.Copy, audit.OutboxCopy), audit.Erase, audit.Expire)...)
	step.Erased = last == audit.Erase || last == audit.Expire

	step.Events = timeline(n.history, present)
	if step.State == StepApplied && len(step.Events) > 0 {
		step.Events = insertByTime(step.Events, Event{At: step.At, Kind: "applied"})
	}
	step.Events = step.Events[max(0, len(step.Events)-maxEvents):]
	return step
}

// describeMessage sets the state of a message in the outbox, and returns its failures.
func (n *node) describeMessage(step *Step) []Event {
	if n.link != nil {
		step.At = n.link.At
	}

	// The relay deletes the rows that it has sent. So a message without a row was sent, unless a
	// person has discarded it.
	row := n.row
	if row == nil {
		step.State = StepSent
		lastMove := n.lastOf(audit.Where(audit.Action.MovesOutgoing)...)
		if audit.Of(lastMove).Content == audit.OutboxCopy {
			step.State = StepDiscarded
		}
		return nil
	}

	step.State = row.State
	step.Position = row.Position
	step.At = cmp.Or(step.At, row.AddedAt)

	switch {
	case row.State == StepDead:
		return failures(row.Errors, Event{Kind: "died", Attempts: row.Attempts})
	case len(row.Errors) > 0:
		return failures(row.Errors, Event{Kind: "failed", Attempts: row.Attempts})
	}
	return nil
}

// lastOf returns the newest of these actions in the history of n, or "".
func (n *node) lastOf(actions ...string) string {
	for _, e := range n.history {
		if slices.Contains(actions, e.Action) {
			return e.Action
		}
	}
	return ""
}

// describeClaim sets the state of a message in a consumer, and returns its failures and calls.
func (n *node) describeClaim(step *Step, watermark time.Time) (events []Event) {
	r := cmp.Or(n.record, &trail.Record{})
	step.State = n.claimState(r, watermark)
	step.At = r.At
	step.HeldAs = r.HeldAs

	switch {
	case r.State == yekbar.StateDead && r.HeldAs != "":
		events = failures(r.Errors, Event{At: r.HeldAt, Kind: "died", Reason: r.HeldAs, Attempts: r.Attempts})
	case r.State == yekbar.StateApplied && r.Attempts > 0:
		events = failures(r.Errors, Event{Kind: "failed", Attempts: r.Attempts})
	case r.Attempts > 0 || len(r.Errors) > 0:
		events = failures(r.Errors, Event{At: cmp.Or(r.HeldAt, r.At), Kind: "failed", Attempts: r.Attempts})
	}

	if c := n.calls; c.Calls > 0 {
		events = insertByTime(events, Event{At: c.CalledAt, Kind: "call", Attempts: c.Calls})
	}
	return events
}

func (n *node) claimState(r *trail.Record, watermark time.Time) string {
	// A claim can also be missing because a person has deleted it, or because it was pruned.
	neverClaimed := n.expected && n.lastOf(audit.Forget) == "" && !n.parent.addedBefore(watermark)

	switch {
	case r.State == "" && r.Attempts > 0:
		return StepFailing
	case neverClaimed:
		return StepUnclaimed
	case r.State == "":
		return StepGone
	case r.State == yekbar.StateDead && r.HeldAs == "":
		return StepDiscarded
	case r.State == yekbar.StateApplied && n.lastOf(audit.Outdated, audit.Forget) == audit.Outdated:
		return StepOutdated
	case r.HeldAs == yekbar.ReasonUnknown:
		return StepUnknown
	}
	return string(r.State)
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
func timeline(history []yekbar.AuditEntry, present []Event) (events []Event) {
	history = slices.SortedFunc(slices.Values(history), func(a, b yekbar.AuditEntry) int { return cmp.Compare(a.ID, b.ID) })

	// After a restore or a stopped replay, the same death is recorded twice.
	addFailures := func(more []Event) {
		last := more[len(more)-1]
		isRepeated := slices.ContainsFunc(events, func(e Event) bool {
			return e.Kind == last.Kind && e.Error == last.Error && e.At.Equal(last.At)
		})
		if !isRepeated {
			events = insertByTime(events, more...)
		}
	}

	for _, e := range history {
		if e.HeldAs != "" && storage.StateOf(e.HeldAs) == yekbar.StateDead {
			addFailures(failures(e.Errors, Event{At: e.HeldAt, Kind: "died", Reason: e.HeldAs, Attempts: e.Attempts}))
		} else if len(e.Errors) > 0 {
			addFailures(failures(e.Errors, Event{At: e.HeldAt, Kind: "failed", Attempts: e.Attempts}))
		}
		events = append(events, Event{At: e.At, Kind: e.Action, By: e.By.Name, Reason: e.By.Reason, Batch: e.Batch, LoggedAs: e.Consumer})
	}

	if len(present) > 0 {
		addFailures(present)
	}
	return events
}

// insertByTime inserts events together, at the time of the last of them. Events without a time
// stay right before the event that follows them.
func insertByTime(events []Event, more ...Event) []Event {
	at := more[len(more)-1].At
	if at.IsZero() {
		return append(events, more...)
	}

	i := len(events)
	for ; i > 0; i-- {
		previous := events[i-1].At
		belongsToNext := previous.IsZero() && i < len(events)
		if !previous.After(at) && !belongsToNext {
			break
		}
	}
	return slices.Insert(events, i, more...)
}
