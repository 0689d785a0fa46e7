package effect

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/chosenids"
	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

var errSharedKey = errors.New("two different calls have the same idempotency key, so the destination would ignore the second: " +
	"let effect.Config.Key return another key for each call, or remove it")

// newKey returns the idempotency key for m, whose claim is claim.
func (e *Effect[Tx]) newKey(ctx context.Context, session yekbar.Session, installation string, claim yekbar.Claim, m *yekbar.Message) (string, error) {
	if e.config.Key == nil {
		return messageids.Derive("effect key", installation, e.Name(), claim.MessageID), nil
	}

	key := hang.Result(&e.hangs, e.describeCall("effect.Config.Key", m), e.config.Key, m)
	if key == "" {
		return "", errors.New("Config.Key returned no key")
	}
	if err := checkKey(ctx, session, claim, m, key); err != nil {
		return "", err
	}
	return key, checkBorrowedKey(ctx, session, claim, key)
}

// checkKey refuses a key that Config.Key has given to another call.
func checkKey(ctx context.Context, session yekbar.Session, claim yekbar.Claim, m *yekbar.Message, key string) error {
	fingerprint := claim.Fingerprint
	if len(fingerprint) == 0 {
		fingerprint = m.Fingerprint()
	}
	identity := chosenids.HashOf(claim.MessageID)
	id := chosenids.HashOf(m.ID)
	content := chosenids.HashOf(m.Type, string(fingerprint))

	stored, _, err := firstUse(ctx, session, claim, useOfKey, key, slices.Concat(identity[:], id[:], content[:]))
	if err != nil {
		return err
	}
	first := chosenids.Split(stored)
	firstIdentity, firstID, firstContent := first[0], first[1], first[2]
	if firstIdentity == identity {
		return nil
	}

	// Two effects with the same content may share a key on purpose. But if they differ only in their
	// source or their scope, then Config.Key has overlooked that.
	if firstContent == content && firstID != id {
		return nil
	}
	return yekbar.Permanent(errSharedKey)
}

// checkBorrowedKey refuses a key that is the ID of the handler's message, if the handler of another
// message has used it. The two calls may well have the same content.
func checkBorrowedKey(ctx context.Context, session yekbar.Session, claim yekbar.Claim, key string) error {
	cause, inHandler := handlerOf(ctx)
	if !inHandler || key != cause.Message.ID {
		return nil
	}

	author := chosenids.AuthorOf(cause)
	first, _, err := firstUse(ctx, session, claim, useOfBorrowedKey, key, author.Bytes())
	if err == nil && !chosenids.ReadAuthor(first).Is(author) {
		return yekbar.Permanent(errSharedKey)
	}
	return err
}
