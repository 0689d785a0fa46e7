package sqlvalue

import (
	"github.com/yekbar-go/yekbar"
)

// A Key is a text by which people know a group of messages, such as a session or a customer.
type Key struct {
	Text    string
	Subject bool // it is a CloudEvents subject; otherwise an ordering key
}

// Hash returns the id_hash of the key's links.
//
// Both hashes of a KeyLink are of a text with a NUL, which no ID has. So a search for an ID never
// reads such a row, not even that of an earlier release.
func (k Key) Hash() []byte {
	if k.Subject {
		return HashKey("yekbar: subject\x00" + k.Text)
	}
	return HashKey("yekbar: ordering key\x00" + k.Text)
}

// HashKeyed returns the cause_hash of a message's key links, by which they are erased.
func HashKeyed(messageID string) []byte { return HashKey("yekbar: keyed\x00" + messageID) }

// The values of the column kind for a KeyLink.
const (
	KindClaimKey   = "claim-key"
	KindMessageKey = "message-key"
)

// A KeyLink is a row of message_links that leads from the hash of a Key to a message.
type KeyLink struct {
	Hash []byte
	Keyed
}

// A Keyed names a message that has a key.
type Keyed struct {
	InOutbox  bool
	Name      string // the topic in the outbox; otherwise the consumer or the effect
	MessageID string // the identity of the message in the outbox; otherwise as in its claim
}

// links returns a link for each of the two keys that the message has. If they are equal, one is enough.
func (k Keyed) links(orderingKey, subject string) (links []KeyLink) {
	if orderingKey != "" {
		links = append(links, KeyLink{Key{Text: orderingKey}.Hash(), k})
	}
	if subject != "" && subject != orderingKey {
		links = append(links, KeyLink{Key{Text: subject, Subject: true}.Hash(), k})
	}
	return links
}

// ClaimKeyLinks returns the key links of a new claim.
func ClaimKeyLinks(c yekbar.Claim) []KeyLink {
	return Keyed{Name: c.Consumer, MessageID: c.MessageID}.links(c.OrderingKey, c.Subject)
}

// HeldKeyLinks returns the key links of a held message or an effect whose claim is new.
func HeldKeyLinks(h *yekbar.HeldMessage) []KeyLink {
	return Keyed{Name: h.Consumer, MessageID: h.MessageID}.links(h.Message.OrderingKey, h.Message.Subject)
}

// MessageKeyLinks returns the key links of messages that are added to the outbox.
func MessageKeyLinks(ms ...*yekbar.Message) (links []KeyLink) {
	for _, m := range ms {
		id, _ := m.Identity() // the outbox has checked it
		links = append(links, Keyed{InOutbox: true, Name: m.Topic, MessageID: id}.links(m.OrderingKey, m.Subject)...)
	}
	return links
}

// Values returns the values of the same columns as Link.Values.
func (l KeyLink) Values() []any {
	kind := KindClaimKey
	if l.InOutbox {
		kind = KindMessageKey
	}
	return []any{l.Hash, HashKeyed(l.MessageID), kind, EncodeText(l.Name), EncodeText(l.MessageID), "", ""}
}
