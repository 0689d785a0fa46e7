package erasure

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// One ID can belong to several messages, and one message can have several IDs. This file
// decides which traces belong together, without I/O.

// A kinship says whether two traces with a common ID are of one message.
type kinship int

const (
	same kinship = iota
	unsure
	otherPayload // another message, or the same ID sent again with a change
	other
)

func kinshipOf(a, b Trace) kinship {
	x, y := a.claimName(), b.claimName()
	sameKey := a.MessageID != "" && a.claimKey() == b.claimKey()
	sameConsumer := a.Consumer != "" && a.Consumer == b.Consumer
	sameTopic := agree(a.Topic, b.Topic)
	switch {
	case sameConsumer && sameKey:
		return same
	case sameConsumer && !isStandIn(a.claimKey()) && !isStandIn(b.claimKey()),
		!sameKey && otherSender(a, b),
		disagree(x.Scope, y.Scope) && (!sameTopic || !samePayload(a, b)):
		return other
	case agree(x.Scope, b.Topic), agree(y.Scope, a.Topic), sameTopic && x.Scope == y.Scope:
		return same
	case payloadsDiffer(a, b):
		return otherPayload
	case disagree(a.Topic, b.Topic): // brokers can rename topics
		return unsure
	case x.Scope == y.Scope:
		return same
	case disagree(cmp.Or(a.Topic, x.Scope), cmp.Or(b.Topic, y.Scope)), !samePayload(a, b):
		return unsure
	}
	return same
}

// otherSender compares sources and IDs as they were sent. A consumer may drop the source.
func otherSender(a, b Trace) bool {
	if a.ID != "" && b.ID != "" {
		return a.sentName() != b.sentName()
	}
	x, y := cmp.Or(a.Source, a.claimName().Source), cmp.Or(b.Source, b.claimName().Source)
	return disagree(x, y) || (x != y && !samePayload(a, b))
}

// For agree and disagree, an empty text is unknown.
func agree(a, b string) bool    { return a != "" && a == b }
func disagree(a, b string) bool { return a != "" && b != "" && a != b }

// canCompare reports whether two fingerprints were made in the same way. They end with a hash,
// and the bytes before it name the way.
func canCompare(a, b Trace) bool {
	const hash = 16
	n := len(a.Fingerprint) - hash
	return n > 0 && len(a.Fingerprint) == len(b.Fingerprint) && bytes.Equal(a.Fingerprint[:n], b.Fingerprint[:n])
}

func samePayload(a, b Trace) bool {
	return canCompare(a, b) && bytes.Equal(a.Fingerprint, b.Fingerprint)
}
func payloadsDiffer(a, b Trace) bool { return canCompare(a, b) && !samePayload(a, b) }

func shareID(a, b Trace) bool {
	x, y := a.claimName().ID, b.claimName().ID
	return agree(a.ID, b.ID) || agree(a.ID, y) || agree(x, b.ID) || agree(x, y)
}

func (t Trace) isConflict() bool { return t.HeldAs == yekbar.ReasonConflict }

// Several reports whether traces that match one ID are of different messages. A conflict
// belongs to its original.
func Several(traces []Trace) bool {
	sentAgain := func(a, b Trace) bool {
		return a.isConflict() || b.isConflict() || (a.claimName().Scope == b.claimName().Scope && slices.ContainsFunc(traces, func(t Trace) bool {
			return canCompare(t, a) && kinshipOf(t, a) == same && kinshipOf(t, b) == same
		}))
	}
	for i, a := range traces {
		for _, b := range traces[:i] {
			if k := kinshipOf(a, b); k == other || (k == otherPayload && !sentAgain(a, b)) {
				return true
			}
		}
	}
	return false
}

// IsCopy reports whether t certainly belongs to the message that has these traces.
func (t Trace) IsCopy(traces []Trace) (is bool) {
	for _, known := range traces {
		switch k := kinshipOf(t, known); {
		case !shareID(t, known), k == otherPayload:
		case k != same:
			return false
		case samePayload(t, known), !canCompare(t, known) && !known.isConflict():
			is = true
		}
	}
	return is
}

// MayBeCopy reports whether t may have content of the message that has these traces.
func (t Trace) MayBeCopy(traces []Trace) bool {
	return slices.ContainsFunc(traces, func(known Trace) bool {
		return shareID(t, known) && (samePayload(t, known) || (!canCompare(t, known) && kinshipOf(t, known) != other))
	})
}

// HasSentID reports whether the traces show that t's claim has the ID that the sender wrote.
// Otherwise each copy may have come with another ID.
func (t Trace) HasSentID(traces []Trace) bool {
	return slices.ContainsFunc(traces, func(known Trace) bool { return agree(known.ID, t.claimName().ID) })
}

// Spellings returns values of Query.ID that match t, the usual ones first.
func (t Trace) Spellings() []string {
	if t.MessageID == "" {
		return []string{t.sentName().String(), Name{t.Topic, t.Source, t.ID}.String()}
	}
	return []string{t.claimKey(), t.claimName().String(), "|" + t.claimKey()}
}
