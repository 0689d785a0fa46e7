package operate

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/records/heldcopy"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// People name a message by its key, as lists print it, or by the ID that its sender wrote.
// This file finds the key. It never guesses between two messages.

// mostNames bounds the names that an error suggests.
const mostNames = 10

func severalMessages(id string, names []string) error {
	return Refused("several messages have the ID %q. Nothing was changed. Name one of them, such as: %s", id, strings.Join(oldest(lists.Distinct(names), mostNames), ", "))
}

// hashAdvice ends the error about an ID that was not found.
func hashAdvice(id string) string {
	if !lookup.MayBeHashed(id) {
		return ""
	}
	return ". A long ID is stored as a hash, together with its CloudEvents source and scope: if it has them, write 'SOURCE ID' or 'SCOPE|SOURCE ID'"
}

// queryFor matches the messages that a person may mean by a text; see lookup.Meanings.
func queryFor(text string) erasure.Query {
	q := erasure.Query{ID: text}
	if decoded, err := url.PathUnescape(text); err == nil && decoded != text {
		q.Also = []string{decoded}
	}
	return q
}

// isKey reports whether a text is the key of a claim, or was one. So a repeated command doesn't
// go on to another message with the same ID.
func (o *Operator) isKey(ctx context.Context, consumer, text string) (bool, error) {
	if !lookup.CanBeKey(text) {
		return false, nil
	}
	if _, err := o.store.Claim(ctx, consumer, text); !errors.Is(err, yekbar.ErrNoClaim) {
		return true, err
	}
	entries, err := o.auditEntries(ctx, ListFilter{Consumer: consumer, MessageID: text, NoDetail: true})
	return len(entries) > 0, err
}

// keyOf returns the key of a consumer's message, or the text itself if no claim fits.
func (o *Operator) keyOf(ctx context.Context, consumer, text string) (string, error) {
	if is, err := o.isKey(ctx, consumer, text); is || err != nil {
		return text, err
	}
	claims, err := o.findClaims(ctx, consumer, text)
	if err != nil {
		return "", err
	}
	return onlyKey(text, lists.Map(claims, func(c Claim) string { return c.MessageID }))
}

func onlyKey(text string, keys []string) (string, error) {
	switch keys = lists.Distinct(keys); len(keys) {
	case 0:
		return text, nil
	case 1:
		return keys[0], nil
	}
	return "", severalMessages(text, lists.Map(keys, words.ShellQuote))
}

// held is heldUnder for any name of a message.
func (o *Operator) held(ctx context.Context, state yekbar.State, consumer, text string) (*yekbar.HeldMessage, error) {
	key, err := o.keyOf(ctx, consumer, text)
	if err != nil {
		return nil, err
	}
	h, err := o.heldUnder(ctx, state, consumer, key)
	missing := asNotFound(err)
	if missing == nil || state == "" {
		return h, err
	}
	strays, err := o.store.Trail().Strays(ctx, consumer, lookup.MaxStrays)
	if err != nil {
		return nil, err
	}
	for _, s := range strays { // a conflict has the ID of an applied message
		if s.Held && s.Key != key && queryFor(text).Match(erasure.Trace{Source: s.Source, ID: s.ID}) {
			return nil, missing.Then("\nAnother message with this ID is held as " + words.ShellQuote(s.Key))
		}
	}
	return nil, missing
}

// loggedKeys returns the keys under which the audit log has a message. It reads all entries that
// f selects. Only a discarded copy may still have the sender's ID.
func (o *Operator) loggedKeys(ctx context.Context, f yekbar.AuditFilter, text string) (keys []string, _ error) {
	q := queryFor(text)
	for e, err := range o.store.Audit(ctx, f) {
		if err != nil {
			return nil, err
		}
		if e.MessageID != "" && q.Match(heldcopy.Trace(e)) {
			keys = append(keys, e.MessageID)
		}
	}
	return keys, nil
}

// discardedKey is keyOf for a discarded message.
func (o *Operator) discardedKey(ctx context.Context, consumer, text string) (string, error) {
	if is, err := o.isKey(ctx, consumer, text); is || err != nil {
		return text, err
	}
	names, err := o.auditNames(ctx, consumer)
	if err != nil {
		return "", err
	}
	var keys []string
	for _, name := range names {
		more, err := o.loggedKeys(ctx, yekbar.AuditFilter{Consumer: name}, text)
		if err != nil {
			return "", err
		}
		keys = append(keys, more...)
	}
	return onlyKey(text, keys)
}

// discardedOutgoing returns the ID under which the audit log has a message of the outbox. That
// ID has no source, and a store restores its newest copy. So that copy must be the named one.
func (o *Operator) discardedOutgoing(ctx context.Context, text string) (string, error) {
	q, ids := queryFor(text), lookup.IDsOf(lookup.Meanings(text))
	if trail.IsHash(text) {
		keys, err := o.loggedKeys(ctx, yekbar.AuditFilter{}, text)
		if err != nil {
			return "", err
		}
		ids = append(keys, text)
	}
	for _, id := range ids {
		copies, err := o.outgoingCopies(ctx, id)
		named := slices.DeleteFunc(slices.Clone(copies), func(t erasure.Trace) bool { return !q.Match(t) })
		switch {
		case err != nil:
			return "", err
		case len(named) == 0:
			continue
		case erasure.Several(named):
			return "", severalMessages(text, lists.Map(named, func(t erasure.Trace) string { return words.ShellQuote(last(t.Spellings())) }))
		case !q.Match(copies[0]):
			return "", Refused("another message with the ID %q was discarded later, and only that one can be restored. To send this one again, take its copy from: ", id).
				Then(Run("audit").Set("--id", id).With("--json"))
		}
		return id, nil
	}
	return text, nil
}

// outgoingCopies returns the messages with an ID that were discarded from the outbox since its
// last restore, newest first.
func (o *Operator) outgoingCopies(ctx context.Context, id string) (copies []erasure.Trace, _ error) {
	for e, err := range o.store.Audit(ctx, yekbar.AuditFilter{MessageID: id}) {
		switch {
		case err != nil:
			return nil, err
		case e.MessageID != id:
		case e.Action == audit.OutboxRestore:
			return copies, nil
		case audit.Of(e.Action).Content == audit.OutboxCopy && e.Detail != nil:
			copies = append(copies, heldcopy.Trace(e))
		}
	}
	return copies, nil
}

// auditKeys returns the keys of all messages that a text may mean in the audit log.
func (o *Operator) auditKeys(ctx context.Context, consumer, text string) ([]string, error) {
	keys := []string{text}
	if text == "" {
		return keys, nil
	}
	if consumer != "" {
		if is, err := o.isKey(ctx, consumer, text); is || err != nil {
			return keys, err
		}
	}
	if o.Thorough {
		more, err := o.loggedKeys(ctx, yekbar.AuditFilter{Consumer: consumer, NoDetail: consumer == ""}, text)
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
	}
	story, err := o.Story(ctx, text, lookup.StoryOptions{})
	if err != nil {
		return nil, err
	}
	for _, s := range story.Steps {
		if s.Asked && queryFor(text).Match(erasure.Trace{MessageID: s.MessageID, ID: s.ID}) {
			keys = append(keys, s.MessageID)
		}
	}
	if key := erasure.NameOf(text).Key(); trail.IsHash(key) {
		keys = append(keys, key)
	}
	return lists.Distinct(keys), nil
}
