package yekbar

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// An Outcome says whether a message took effect now or before. The zero value is
// not an outcome.
type Outcome uint8

const (
	Applied   Outcome = iota + 1 // this delivery was claimed and committed; but see Result.Ignored
	Duplicate                    // another delivery was claimed and committed before
	Outdated                     // this delivery was claimed and committed without its handler; only with Config.Entity
)

// String returns "applied", "duplicate" or "outdated".
func (o Outcome) String() string {
	switch o {
	case Applied:
		return "applied"
	case Duplicate:
		return "duplicate"
	case Outdated:
		return "outdated"
	}
	return fmt.Sprintf("Outcome(%d)", uint8(o))
}

// A Result says how the processing of a message has ended.
type Result struct {
	Outcome   Outcome
	Value     []byte    // what the ResultHandler returned, also for a duplicate; nil: nothing
	AppliedAt time.Time // by the database's clock
	State     State     // of the claim; parked or dead if a duplicate's original is held
	Why       string    // for Outdated: the message's version and the entity's, as a sentence
	Ignored   bool      // for Applied: by the handler or Config.Ignore; State is "" if it got no claim
	Tied      bool      // for Applied: another message has the same entity and version; see [Tied]
}

// A BatchResult is the Result or the error of one message of a batch.
type BatchResult struct {
	Result
	Err error
}

// setResults sets the result of each item after an attempt that has succeeded. claimed has the
// database's answers to the claims.
func (c *Consumer[Tx]) setResults(a *attempt, claimed []Claimed) {
	for i, it := range a.items {
		if a.removed[i] != nil {
			c.fail(a.removed[i], it)
		} else {
			c.setResult(it, claimed[i], a.results[i])
		}

		a.completeResult(it)
		a.warnOfKey(it)
		a.warnOfType(it)
	}
}

// setResult decides whether a message is applied, a duplicate or a conflict. got is the database's
// answer to its claim, and value is the result of a ResultHandler.
func (c *Consumer[Tx]) setResult(it *item, got Claimed, value []byte) {
	// If an earlier release has claimed the message under another key, that claim counts.
	if it.earlier != nil {
		got = *it.earlier
	}
	it.claimed = got

	conflict := it.conflict(&c.config, got)
	switch {
	case got.Fresh:
		// This transaction wrote the claim.
		applied := Result{Outcome: Applied, Value: value, AppliedAt: got.At, State: StateApplied}
		it.result = BatchResult{Result: applied}

	case it.claim.FromParked && got.State == "":
		// The message should be parked, but it has no claim at all.
		c.fail(ErrNotHeld, it)

	case it.mayReplace(got):
		// The claim of an ignored message stands in the way, and the next attempt can replace it.
		c.fail(errMustReplace, it)

	case conflict != nil && ignores(it.skip):
		// Another message has this ID, but an ignored message needs no claim of its own.
		it.ignored = true
		it.result = BatchResult{Result: Result{Outcome: Applied, Ignored: true}}

	case conflict != nil:
		it.result = BatchResult{Err: c.withScopeAdvice(it, conflict)}

	default:
		// Another delivery has committed the claim. The caller gets the stored result, unless that
		// is only Yekbar's note about an ignored message.
		duplicate := Result{Outcome: Duplicate, AppliedAt: got.At, State: got.State}
		if !messageids.IsIgnored(got.Result) {
			duplicate.Value = got.Result
		}
		it.result = BatchResult{Result: duplicate}
	}
}

// withScopeAdvice adds a likely cause to a conflict, if the user's Config.Scope has found nothing.
func (c *Consumer[Tx]) withScopeAdvice(it *item, conflict error) error {
	key := it.claim.MessageID
	scope, _, _ := SplitIdentity(key)
	mayHaveScope := scope != "" || strings.HasPrefix(key, hashPrefix)
	if mayHaveScope || !c.given.hasOwnScope() {
		return conflict
	}
	return fmt.Errorf("%w. Config.Scope has found no scope for this message, so check that function first", conflict)
}

// fail makes err the result of all items.
func (c *Consumer[Tx]) fail(err error, items ...*item) {
	for _, it := range items {
		it.result = BatchResult{Err: c.explain(it, err)}
	}
}

// explain adds to err which consumer and message it is about.
func (c *Consumer[Tx]) explain(it *item, err error) error {
	return fmt.Errorf("yekbar: consumer %q: message %q: %w", c.name, it.claim.MessageID, err)
}

// answer returns the item's result for the caller.
func (it *item) answer() (Result, error) {
	r := it.result.Result

	// A duplicate whose result was erased becomes an error only here. An earlier error would hold
	// up the later messages of its ordering key.
	if r.Outcome == Duplicate && string(r.Value) == messageids.Erased {
		r.Value = nil
		return r, Permanent(&ErasedError{Consumer: it.claim.Consumer, MessageID: it.claim.MessageID})
	}
	return r, it.result.Err
}

// unclaimed returns the result of an item for which newItem has returned err. A message that
// Config.Ignore has chosen needs no ID, so it succeeds without a claim.
func (it *item) unclaimed(err error) (Result, error) {
	if ignores(it.skip) && errors.As(err, new(*IdentityError)) {
		return Result{Outcome: Applied, Ignored: true}, nil
	}
	return Result{}, err
}
