package erasure

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// A Query has either an ordering key, or IDs, or Like.
type Query struct {
	Key string
	// ID is a bare ID, which matches every source and scope; "SOURCE ID", which matches every
	// scope; or the MessageID of a claim. Outside of consumers, the topic stands for the scope.
	// After a leading "|" it matches only the claim with exactly this MessageID.
	ID   string
	Also []string // further IDs
	// Like has claims whose copies may have any ID. It matches traces by their content, so a
	// store must read all payloads of the outbox and the queues.
	Like []Trace
}

// A Name is the identity of a message.
type Name struct{ Scope, Source, ID string }

// NameOf splits the MessageID of a claim.
func NameOf(messageID string) (n Name) {
	n.Scope, n.Source, n.ID = yekbar.SplitIdentity(messageID)
	return n
}

// Key returns the MessageID of a claim with this name. A long one is a hash.
func (n Name) Key() string { return messageids.Key(n.Scope, n.Source, n.ID) }

// String returns the Query.ID that matches no other source. It may begin with a space.
func (n Name) String() string {
	if n.Scope == "" {
		return n.Source + " " + n.ID
	}
	return n.Key()
}

// SentIDs returns the values of Trace.ID that q can match outside of consumers. nil means any.
func (q Query) SentIDs() (ids []string) {
	for _, id := range append([]string{q.ID}, q.Also...) {
		if id == "" || (strings.HasPrefix(id, messageids.HashPrefix) && !isStandIn(id)) {
			return nil
		}
		ids = append(ids, id, NameOf(id).ID)
	}
	return ids
}

// Match reports whether t is asked for.
func (q Query) Match(t Trace) bool {
	return (q.Key != "" && t.Key == q.Key) || t.isCalled(q.ID) || slices.ContainsFunc(q.Also, t.isCalled) || slices.ContainsFunc(q.Like, t.resembles)
}

func (t Trace) isCalled(text string) bool {
	if text == "" {
		return false
	}
	if text == t.MessageID || (t.MessageID != "" && text == "|"+t.claimKey()) {
		return true
	}
	want, names := NameOf(text), []Name{t.claimName(), t.sentName()}
	if t.MessageID == "" {
		names[0] = Name{t.Topic, t.Source, t.ID}
	}
	hasParts := want.ID != "" && text[0] != '|'
	return (hasParts && want.Key() == t.claimKey()) || slices.ContainsFunc(names, func(n Name) bool {
		return n.ID == text || (n.ID != "" && n.Key() == text) ||
			(hasParts && n.ID == want.ID && n.Source == want.Source && (want.Scope == "" || n.Scope == want.Scope))
	})
}

// resembles reports whether t has the payload of a claim. If the fingerprints can't tell, it
// reports whether t contains the claim's ID.
func (t Trace) resembles(claim Trace) bool {
	if !canCompare(t, claim) {
		return bytes.Contains(t.Content, []byte(claim.claimName().ID))
	}
	return samePayload(t, claim) && !bytes.Equal(t.Fingerprint, new(yekbar.Message).Fingerprint())
}

func (t Trace) sentName() Name { return Name{Source: t.Source, ID: t.ID} }

// claimName returns the name that a consumer has given to the message.
func (t Trace) claimName() Name {
	key := t.claimKey()
	if t.ID != "" && strings.HasPrefix(key, messageids.HashPrefix) {
		for _, n := range t.Names() {
			if n.Key() == key {
				return n
			}
		}
	}
	return cmp.Or(t.Unhashed, NameOf(key))
}

// Names returns the names that the usual consumers give to the message.
func (t Trace) Names() (all []Name) {
	for _, n := range []Name{t.sentName(), cmp.Or(t.Unhashed, NameOf(t.claimKey()))} {
		if n.ID != "" {
			all = append(all, n, Name{ID: n.ID}, Name{"", n.Source, n.ID}, Name{t.Topic, n.Source, n.ID}, Name{t.Topic, "", n.ID})
		}
	}
	return all
}

// claimKey returns the MessageID, or for a conflict the one that it has used again.
func (t Trace) claimKey() string { return cmp.Or(t.Original, t.MessageID) }

// isStandIn reports whether a MessageID comes from messageids.Held.
func isStandIn(key string) bool { return strings.HasPrefix(key, messageids.HashPrefix+"raw:") }
