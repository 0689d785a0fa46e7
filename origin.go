package yekbar

import (
	"bytes"
	"context"
	"errors"
)

// Adapters add OriginHeader since release f734c3b5. That changed the result of every Config.ID,
// Scope or Fingerprint that reads all headers. A database may have claims from before and after
// that release, and old and new workers may run side by side.
//
// So a message whose key depends on that header claims two keys: its own key, and the "plain key",
// which it would have without the header.

// secondKeyFingerprint marks the claim of a plain key that stands beside the message's own claim.
// Only workers from before the header take it for a duplicate. For all others, messages of two
// origins stay two messages. No other fingerprint has its tag, so it makes no conflict.
var secondKeyFingerprint = append([]byte{tagSecondKey}, make([]byte, fingerprintHash)...)

// withoutOrigin returns a copy of m as it was sent, without OriginHeader.
func (m *Message) withoutOrigin() *Message {
	plain := m.asSent().handlerCopy()
	plain.Header.Del(OriginHeader)
	return plain
}

// plainKey returns the plain key of a message, or "" if it needs no second claim.
func (c *Consumer[Tx]) plainKey(m *Message, ownKey string) (key string, err error) {
	if !c.ownKeys || m.Header.Get(OriginHeader) == "" {
		return "", nil
	}

	key, err = c.keyOf(m.withoutOrigin())
	if asksForRetry(err) {
		return "", err
	}
	if key == "" || key == ownKey {
		return "", nil
	}

	// A function that asks for the header by its name was written after it was added, and tells
	// origins apart on purpose. Such a function doesn't see the header under another name. If it
	// fails here, the keys differ, and two claims are the safe choice.
	renamed := m.withoutOrigin()
	renamed.Header.Add("x-"+OriginHeader, m.Header.Get(OriginHeader))
	if other, _ := c.keyOf(renamed); other == key {
		return "", nil
	}
	return key, nil
}

// conflict returns a *ConflictError if stored is the claim of another message, and the
// configuration sets such messages aside.
func (it *item) conflict(c *Config, stored Claimed) error {
	if it.claim.FromParked || c.OnConflict != SetAside {
		return nil
	}
	conflict := it.claim.Conflict(stored)
	if conflict == nil || it.message.Header.Get(OriginHeader) == "" {
		return conflict
	}

	// An earlier release may have stored the fingerprint of this message without the header. If
	// Config.Fingerprint panics here, the conflict stands.
	var plain []byte
	_ = permanentIfPanics(func() error {
		plain = c.Fingerprint(it.message.withoutOrigin())
		return nil
	})
	if !bytes.Equal(plain, stored.Fingerprint) {
		return conflict
	}

	// The payloads are the same, but the types or the origins may still differ.
	samePayload := it.claim
	samePayload.Fingerprint = plain
	return samePayload.Conflict(stored)
}

// claimPlainKey makes the second claim of an item whose own claim is new. If an earlier release
// has claimed the message, it sets it.earlier.
func (it *item) claimPlainKey(ctx context.Context, s Session, c *Config) error {
	stored, err := s.Claim(ctx, Claim{
		Consumer:    it.claim.Consumer,
		MessageID:   it.plainKey,
		Fingerprint: secondKeyFingerprint,
		Wait:        it.claim.Wait,
	})
	if err != nil {
		return err
	}

	claimedEarlier := !stored.Fresh && !bytes.Equal(stored.Fingerprint, secondKeyFingerprint)
	if !claimedEarlier {
		return nil
	}

	it.earlier = &stored
	if ignores(it.skip) {
		return nil
	}
	return it.conflict(c, stored)
}

// errClaimedEarlier takes a message out of its batch. It is never a result.
var errClaimedEarlier = errors.New("yekbar: an earlier release has claimed the message")

// claimPlainKeys makes the second claims of the attempt. It returns true if the attempt's only
// message is a duplicate, so that no handler may run.
func (a *attempt) claimPlainKeys(ctx context.Context) (duplicate bool, err error) {
	for _, index := range a.fresh {
		it := a.items[index]
		if it.plainKey == "" {
			continue
		}

		session, err := a.bind()
		if err == nil {
			err = it.claimPlainKey(ctx, session, a.config)
		}
		if it.earlier != nil && len(a.items) > 1 {
			return false, a.blame(index, errClaimedEarlier)
		}
		if err != nil {
			return false, err
		}
	}
	return a.items[0].earlier != nil, nil
}
