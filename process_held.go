package yekbar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// ProcessHeld is Process for a parked message. It changes the message's claim
// from parked to applied and deletes the held message. The result is Duplicate if
// the message is not parked any more. The error is ErrNotHeld if it has no claim,
// and ErrChanged if it is parked in another version than h.Version.
//
// The message may have another identity by now: it is held under a [HeldID], or Config.ID or
// Config.Scope has changed. Then the transaction claims that identity too. If a copy has
// been applied under it, the handler is skipped and the result is Duplicate.
//
// A message that still has no ID is applied under its HeldID, so its copies can't be
// recognised. But while Config.ID fails with an error of its own, so does that message.
func (c *Consumer[Tx]) ProcessHeld(ctx context.Context, h *HeldMessage) (Result, error) {
	if h.Consumer != c.name {
		return Result{}, fmt.Errorf("yekbar: consumer %q was given message %q, which is held for consumer %q", c.name, h.MessageID, h.Consumer)
	}
	held := itemOf(c.config.describe(&h.Message), Claim{
		Consumer: c.name, MessageID: h.MessageID, Fingerprint: h.Fingerprint, FromParked: true, Version: h.Version, Wait: c.config.ClaimWait,
	})
	switch present, err := c.presentClaim(ctx, held); {
	case err != nil:
		return Result{}, err
	case present.MessageID == h.MessageID:
		if !handling.KeepsID(ctx) {
			if held.plainKey, err = c.plainKey(held.message, h.MessageID); err != nil {
				return Result{}, err
			}
		}
		c.processOne(ctx, held)
	default:
		if err := c.processUnder(ctx, present, held); err != nil {
			c.fail(err, held)
		}
	}
	return held.answer()
}

// isStandIn reports whether the claim's ID comes from HeldID.
func (c Claim) isStandIn() bool { return strings.HasPrefix(c.MessageID, hashPrefix+"raw:") }

// presentClaim returns the claim that a copy of a held message would get. If there is none, it
// returns the held claim.
func (c *Consumer[Tx]) presentClaim(ctx context.Context, held *item) (Claim, error) {
	if handling.KeepsID(ctx) {
		return held.claim, nil
	}
	present, err := c.identify(held.message)
	bad := (*IdentityError)(nil)
	switch {
	case err == nil:
		if len(held.claim.Fingerprint) > 0 {
			present.Fingerprint = held.claim.Fingerprint // a person may have replaced the payload
		}
		return present, nil
	case asksForRetry(err):
		return Claim{}, err
	case !held.claim.isStandIn(), errors.As(err, &bad) && bad.Err == nil:
		return held.claim, nil
	}
	return Claim{}, fmt.Errorf("%w; without its ID the message could take effect twice: replay it when that works again. If it really has no ID, let Config.ID return an empty one and no error", err)
}

// processUnder sets the result of a held item whose identity has changed, or returns an error.
func (c *Consumer[Tx]) processUnder(ctx context.Context, present Claim, held *item) error {
	it := itemOf(held.description, present)
	it.held = held
	c.processOne(ctx, it)
	conflict := present.Conflict(it.claimed)
	if conflict == nil && it.claimed.State == StateParked && !it.claimed.Fresh { // a copy waits: one transaction ends both
		it.claim.FromParked = true
		c.processOne(ctx, it)
	}
	if !it.claimed.Fresh && (it.result.Err == nil || conflict != nil) {
		switch anyway, err := c.appliesAnyway(ctx, held.claim, conflict != nil); {
		case err != nil:
			return err
		case anyway:
			c.processOne(ctx, held)
			return nil
		}
	}
	held.result = it.result
	switch {
	case errors.Is(it.result.Err, errNotParked):
		c.setResult(held, held.claimed, nil)
	case it.result.Err != nil, it.claimed.Fresh && held.claimed.Fresh:
	case it.result.State == StateDead: // as a duplicate of that, it might never take effect
		return unreadable(fmt.Errorf("a copy is dead or discarded under the ID %q. If that copy took no effect, remove it with yekbar claims forget, and replay this message", present.MessageID))
	default:
		_, err := c.claimAlone(ctx, held.claim, nil)
		return err
	}
	return nil //nolint:nilerr // the attempt's error is in held.result
}

// claimAlone makes an attempt without a handler, and reports whether the claim was new. end is
// nil to commit, or errLook to roll back.
func (c *Consumer[Tx]) claimAlone(ctx context.Context, claim Claim, end error) (fresh bool, err error) {
	limited, cancel := context.WithTimeout(Outside(ctx), max(c.config.Timeout, holdTimeout))
	defer cancel()
	_, err = c.store.Attempt(limited, []Claim{claim}, func(context.Context, Tx, []int) error {
		fresh = true
		return end
	})
	if err == nil || errors.Is(err, errLook) {
		return fresh, nil
	}
	return false, mark.As(mark.ErrOwnRecord, err)
}

// appliesAnyway reports whether a held message must run although its present identity has a
// claim. A person may want a conflict applied, or a copy may have left the change to it.
func (c *Consumer[Tx]) appliesAnyway(ctx context.Context, held Claim, conflict bool) (bool, error) {
	switch {
	case !held.isStandIn():
		if fresh, err := c.claimAlone(ctx, owed(held), errLook); err != nil || !fresh {
			return err == nil, err
		}
	case len(held.Fingerprint) > 0: // it was a conflict from the start
		return conflict, nil
	}
	if !conflict || c.claimReader == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	for e, err := range c.claimReader.Audit(ctx, AuditFilter{Consumer: c.name, MessageID: held.MessageID, NoDetail: true}) {
		if err != nil {
			return false, mark.As(mark.ErrOwnRecord, err)
		}
		if e.MessageID == held.MessageID && e.Action == audit.Replay && e.HeldAs == ReasonConflict {
			return true, nil
		}
	}
	return false, nil
}

// errNotParked rolls back the claim of a held message's present identity.
var errNotParked = fmt.Errorf("%w: it is not parked any more", ErrNotHeld)

// claimHeld adds the held claim to a transaction that has claimed the present identity.
func (a *attempt) claimHeld(ctx context.Context) error {
	held := a.items[0].held
	if held == nil {
		return nil
	}
	session, err := a.bind()
	if err == nil {
		held.claimed, err = session.Claim(ctx, held.claim)
	}
	if err == nil && !held.claimed.Fresh {
		return errNotParked
	}
	return err
}

// heldClaim returns the claim that the attempt's only message is held under. For deliveries its
// FromParked is false.
func (a *attempt) heldClaim() Claim { return cmp.Or(a.items[0].held, a.items[0]).claim }

// claimFormer is Session.Claim for a handler that may claim its message's former identity, and
// makes no change if that has a claim. If the message is held under that identity, the change
// must still happen once. So the held message gets its own claim as new, and a copy notes
// that the change is owed.
func claimFormer(ctx context.Context, s Session, former Claim) (Claimed, error) {
	a, _ := running(ctx, nil)
	if a == nil || a.claims[0].Consumer != former.Consumer {
		return s.Claim(ctx, former)
	}
	if own := a.heldClaim(); own.FromParked && own.MessageID == former.MessageID {
		return Claimed{Fresh: true}, nil
	}
	got, err := s.Claim(ctx, former)
	if err == nil && !got.Fresh && got.State != StateApplied {
		_, err = s.Claim(ctx, owed(former))
	}
	return got, err
}

// owed returns the claim which says that a copy of a held message was claimed without a change.
func owed(held Claim) Claim {
	return Claim{Consumer: held.Consumer, MessageID: HeldID([]byte("yekbar: owed\x00" + held.MessageID)), Wait: held.Wait}
}
