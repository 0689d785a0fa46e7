package operate

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

type claimJSON struct {
	Consumer    string       `json:"consumer"`
	MessageID   string       `json:"message_id"`
	State       yekbar.State `json:"state"`
	ClaimedAt   any          `json:"claimed_at"`
	Fingerprint string       `json:"fingerprint"`
	Result      *bytesJSON   `json:"result"`
	// Others are claims of messages with the same ID, but another source or scope.
	Others []claimJSON `json:"others,omitempty"`
}

// A storedClaim is a claim with the message_id that the database has for it.
type storedClaim struct {
	yekbar.Claimed
	messageID string
}

// ShowClaim prints the claims of all messages with an ID.
func (o *Operator) ShowClaim(ctx context.Context, consumer, id string) error {
	c, err := o.Known(ctx, consumer)
	if err != nil {
		return err
	}
	all, err := o.findClaims(ctx, consumer, id)
	switch {
	case err != nil:
		return err
	case len(all) == 0:
		return o.noClaim(ctx, c, id)
	case o.JSON:
		list := make([]claimJSON, len(all))
		for i, c := range all {
			list[i] = claimJSON{consumer, c.messageID, c.State, timeJSON(c.At), fmt.Sprintf("%x", c.Fingerprint), newBytesJSON(c.Result), nil}
		}
		list[0].Others = list[1:]
		return o.printJSON(list[0])
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	if len(all) > 1 {
		err = o.say("%d claims belong to messages with the ID %s:\n", len(all), words.ShellQuote(id))
	}
	for i, c := range all {
		if i > 0 {
			err = errors.Join(err, o.say(""))
		}
		err = errors.Join(err, o.claimText(now, consumer, c))
	}
	return err
}

func (o *Operator) claimText(now time.Time, consumer string, c storedClaim) error {
	f := &fields{}
	f.add("consumer", consumer)
	f.add("message", c.messageID)
	f.addf("state", "%s: %s", c.State, map[yekbar.State]string{
		yekbar.StateApplied: "it took effect; duplicates are not applied",
		yekbar.StateParked:  "the database retries it; duplicates are not applied",
		yekbar.StateDead:    "it needs a person's decision; duplicates are not applied",
	}[c.State])
	f.addf("claimed", "%s (%s ago)", words.Time(c.At), words.Age(now, c.At))
	f.add("fingerprint", fingerprintText(c.Fingerprint))
	if err := f.write(o.Out); err != nil {
		return err
	}
	if c.Result != nil {
		if err := o.payload("result", c.Result, "", "--json"); err != nil {
			return err
		}
	}
	if c.State != yekbar.StateApplied {
		return o.field("show it", o.command(string(c.State), "show", consumer, c.messageID))
	}
	return nil
}

// Forget deletes a claim. It refuses to do that for a parked or dead message,
// because the message's only copy would be deleted too.
func (o *Operator) Forget(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	s, err := o.store()
	if err != nil {
		return err
	}
	if _, err := o.Known(ctx, consumer); err != nil {
		return err
	}
	c, err := s.Claim(ctx, consumer, messageID)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return o.unclaimed(ctx, consumer, messageID)
	}
	if err != nil {
		return err
	}
	for h, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: consumer, MessageID: messageID, Limit: 1}) {
		if err != nil {
			return err
		}
		return &UsageError{fmt.Sprintf("message %q is %s (%s), and the database has its only copy, which would be deleted too. Nothing was changed. To see the message and what you can do: %s",
			messageID, h.State, h.Reason, o.command(string(h.State), "show", consumer, messageID))}
	}
	if err := s.Forget(ctx, consumer, messageID, by); err != nil {
		if errors.Is(err, yekbar.ErrNoClaim) {
			return notFound("the claim of message %q of consumer %q was deleted by someone else just now", messageID, consumer)
		}
		return err
	}
	var warnings []string
	if c.State == yekbar.StateApplied {
		warnings = append(warnings, "the message was applied: if the broker delivers it again, it takes effect a second time")
	}
	return o.printChanged(changedJSON{Action: "forget", Consumer: consumer, MessageID: messageID, Warnings: warnings}, by,
		"%s: claim deleted; if the broker delivers the message again, it is treated as new", words.ShellQuote(messageID))
}

// findClaims returns the claims that a person may mean by a message's ID: first the
// claim that is stored under exactly this ID, then those with a source or a scope
// before the ID.
func (o *Operator) findClaims(ctx context.Context, consumer, id string) ([]storedClaim, error) {
	s, err := o.store()
	if err != nil {
		return nil, err
	}
	names := []string{id}
	scope, source, bare := yekbar.SplitIdentity(id)
	if stored, err := (&yekbar.Message{Source: source, ID: bare}).Identity(); err == nil && scope == "" {
		names = append(names, stored) // a long ID is stored as its hash
	}
	if finder, ok := yekbar.Find[yekbar.ClaimFinder](o.Store); ok {
		ids := []string{id}
		if decoded, err := url.PathUnescape(id); err == nil && decoded != id {
			ids = append(ids, decoded) // CloudEvents headers are percent-encoded
		}
		for _, id := range ids {
			more, err := finder.FindClaims(ctx, consumer, id)
			if err != nil {
				return nil, err
			}
			names = append(names, more...)
		}
	}
	var all []storedClaim
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			continue
		}
		c, err := s.Claim(ctx, consumer, name)
		switch {
		case errors.Is(err, yekbar.ErrNoClaim):
		case err != nil:
			return nil, err
		default:
			all = append(all, storedClaim{c, name})
		}
	}
	return all, nil
}

// originals returns the claims of the applied messages that have the same ID as h,
// which is in conflict with them. It finds none if the consumer takes its IDs from
// elsewhere (Config.ID).
func (o *Operator) originals(ctx context.Context, h *yekbar.HeldMessage) ([]storedClaim, error) {
	m := &h.Message
	if m.ID == "" {
		return nil, nil
	}
	all, err := o.findClaims(ctx, h.Consumer, m.ID)
	return slices.DeleteFunc(all, func(c storedClaim) bool {
		_, source, _ := yekbar.SplitIdentity(c.messageID)
		return c.State != yekbar.StateApplied || source != m.Source
	}), err
}

// unclaimed returns an error that says that the consumer has no claim with exactly
// this ID. It suggests IDs that the person may have meant.
func (o *Operator) unclaimed(ctx context.Context, consumer, id string) error {
	c, err := o.Known(ctx, consumer)
	if err != nil {
		return err
	}
	all, err := o.findClaims(ctx, consumer, id)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return o.noClaim(ctx, c, id)
	}
	names := make([]string, len(all))
	for i, c := range all {
		names[i] = words.ShellQuote(c.messageID)
	}
	return notFound("consumer %q has no message %q; did you mean %s? (the source is part of the ID)", consumer, id, strings.Join(names, " or "))
}

// noClaim returns an error that says why a message may have no claim.
func (o *Operator) noClaim(ctx context.Context, c yekbar.ConsumerStatus, id string) error {
	near, err := o.nearestHeld(ctx, c.Name, id)
	switch {
	case err != nil:
		return err
	case near != "":
		return notFound("consumer %q has no message %q; did you mean %s?", c.Name, id, words.ShellQuote(near))
	case !c.Watermark.IsZero():
		return notFound("consumer %q has no claim of message %q. Claims from before %s may have been deleted: if the message is older, it may have been applied", c.Name, id, words.Time(c.Watermark))
	}
	return notFound("consumer %q has no claim of message %q: the consumer has not handled this message with Yekbar, or somebody has deleted the claim (see %s)", c.Name, id, o.command("audit", c.Name))
}

// nearestHeld returns the ID of the parked or dead message that is most similar, or
// "".
func (o *Operator) nearestHeld(ctx context.Context, consumer, id string) (string, error) {
	s, err := o.store()
	if err != nil {
		return "", err
	}
	var ids []string
	for h, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: consumer, Limit: scanLimit}) {
		if err != nil {
			return "", err
		}
		ids = append(ids, h.MessageID)
	}
	return nearest(id, ids), nil
}
