package memstore

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// A keyLink leads from the hash of an ordering key or a subject to a message.
type keyLink struct {
	sqlvalue.KeyLink
	at time.Time
}

// appendKeyLinks appends links with the present time. The caller holds the lock.
func (s *backend) appendKeyLinks(list []keyLink, links []sqlvalue.KeyLink) []keyLink {
	for _, l := range links {
		list = append(list, keyLink{l, s.now()})
	}
	return list
}

// unlinkKeys removes the key links of a claim that is taken out of the transaction.
func (c *changes) unlinkKeys(k claimKey) {
	undone := sqlvalue.Keyed{Name: k.consumer, MessageID: k.messageID}
	c.keyLinks = slices.DeleteFunc(c.keyLinks, func(l keyLink) bool { return l.Keyed == undone })
}

func (r trailReader) KeyLinks(_ context.Context, key sqlvalue.Key, limit int) (links []trail.KeyLink, _ error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()

	hash := key.Hash()
	for _, l := range slices.Backward(r.s.keyLinks) {
		if bytes.Equal(l.Hash, hash) {
			links = append(links, trail.KeyLink{Keyed: l.Keyed, At: l.at})
		}
	}
	return first(links, limit), nil
}

func (r trailReader) HeldWithKey(_ context.Context, key string, orSubject bool, limit int) (found []trail.ClaimKey, _ error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()

	for _, h := range slices.Backward(eraser{r.s}.heldInOrder()) {
		if h.Message.OrderingKey == key || (orSubject && h.Message.Subject == key) {
			found = append(found, trail.ClaimKey{Consumer: h.Consumer, Key: h.MessageID})
		}
	}
	return first(found, limit), nil
}

// pruneKeyLinks deletes up to limit old key links. The caller holds the lock.
func (s *backend) pruneKeyLinks(limit int) (deleted int) {
	for deleted < min(limit, len(s.keyLinks)) && s.now().Sub(s.keyLinks[deleted].at) > trail.KeepLinks {
		deleted++
	}
	s.keyLinks = s.keyLinks[deleted:]
	return deleted
}

func (s eraser) EraseKeyLinks(_ context.Context, key, consumer string, limit int) (deleted int, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	asKey := sqlvalue.Key{Text: key}.Hash()
	asSubject := sqlvalue.Key{Text: key, Subject: true}.Hash()
	s.keyLinks = slices.DeleteFunc(s.keyLinks, func(l keyLink) bool {
		hasKey := bytes.Equal(l.Hash, asKey) || bytes.Equal(l.Hash, asSubject)
		isAsked := consumer == "" || (!l.InOutbox && s.presentName(l.Name) == consumer)
		if !hasKey || !isAsked || deleted == limit {
			return false
		}
		deleted++
		return true
	})
	return deleted, nil
}

// eraseKeyLinksOf deletes the key links of a message. Those of the outbox go with a consumer's too,
// because a message that was sent has no other trace there. The caller holds the lock.
func (s eraser) eraseKeyLinksOf(t erasure.Trace) {
	id := t.MessageID
	if t.Place != erasure.InConsumer {
		id = erasure.Name{Source: t.Source, ID: t.ID}.Key()
	}

	s.keyLinks = slices.DeleteFunc(s.keyLinks, func(l keyLink) bool {
		return l.MessageID == id && (l.InOutbox || s.presentName(l.Name) == t.Consumer)
	})
}
