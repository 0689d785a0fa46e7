package storage

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// An effect is a call to another system, such as a payment provider. A planned effect is a parked
// message. Beside it, the table effect_calls counts the calls that have begun. So a worker that finds
// the message again knows whether the destination may have got a call already.

// effectCalls counts the calls of effects. An effect gets its record with the first call, or with a
// person's decision. Each decision is written to the audit log in the same transaction.
type effectCalls interface {
	// BeginCall records that a call begins, and returns after COMMIT. begun is
	// false, and nothing is recorded, if the call must not be made: because the
	// answer is known, or because an earlier call may have taken effect and began
	// longer ago than repeat. With repeat 0, only one of any number of callers
	// may make the call.
	//
	// The error is ErrNotHeld if the message is not parked any more. BeginCall waits
	// for a transaction that is just applying the message: a worker whose lease has
	// ended may still be doing so, and that deletes the record.
	//
	// The error is ErrChanged if it is parked in another version.
	//
	// The error is ErrRestoreAlarm while a worker's alarm of a restore holds the effect.
	//
	// The returned record includes the call that begins.
	BeginCall(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (c EffectCalls, begun bool, err error)
	// UndoCalls records that all calls did nothing. It changes nothing and
	// returns false if another call has begun since c was read.
	UndoCalls(ctx context.Context, consumer, messageID string, c EffectCalls) (bool, error)
	// SetAnswer stores the destination's answer, if there is a record. An
	// answer of nil is stored as an empty one.
	SetAnswer(ctx context.Context, consumer, messageID string, answer []byte) error

	// FindCalls returns the records of these messages, by message ID. Messages
	// without a record are left out.
	FindCalls(ctx context.Context, consumer string, messageIDs []string) (map[string]EffectCalls, error)
	// EffectDone stores the answer of an effect, which is parked or dead, and
	// makes it due at once. A worker then makes the change that follows, without
	// a call. If answer is nil, a stored answer stays, and otherwise an empty one is
	// stored. The error is ErrNotHeld if there is no such message. The audit log's
	// action is "done", with the answer.
	EffectDone(ctx context.Context, consumer, messageID string, version yekbar.Version, answer []byte, by yekbar.Actor) error
	// RepeatEffect lets a worker make the call of a dead effect again, although
	// it may have taken effect. It forgets the answer, the attempts and the
	// errors. If key is not empty, the next calls use it. Otherwise they use the
	// same key as before. The error is ErrNotHeld if the message is not dead. The
	// audit log's action is "again".
	RepeatEffect(ctx context.Context, consumer, messageID string, version yekbar.Version, key string, by yekbar.Actor) error
	// AssumeCalled is for a database that was restored from a backup: calls may
	// have been made that it doesn't know of. AssumeCalled records such a call for
	// each held message of the consumer that has no unclear one and no answer. The
	// call may have begun at any time since the message was held. So BegunAt is that
	// time, and CalledAt is the present. AssumeCalled returns how many calls it has
	// recorded. The audit log's action is "restored".
	AssumeCalled(ctx context.Context, consumer string, by yekbar.Actor) (int, error)

	// AssumeCalledSince records that the call of a held effect may have begun at any time
	// from since until now. It changes nothing if the effect has an answer, or is not held.
	AssumeCalledSince(ctx context.Context, consumer, messageID string, since time.Time) error
}

// EffectCalls is the database's record of the calls of one effect. Times are
// those of the database's clock.
type EffectCalls struct {
	Calls    int       // calls that have begun
	Undone   int       // of these, the first calls that certainly did nothing
	BegunAt  time.Time // when the first unclear call began (see Unclear); zero: there is none
	CalledAt time.Time // when the last call began; zero: there was none
	Now      time.Time
	Answer   []byte // the destination's answer; nil: unknown
	Key      string // replaces the key of the planned message; "": nothing replaces it
}

// Unclear returns how many calls may have taken effect.
func (c EffectCalls) Unclear() int { return c.Calls - c.Undone }

// Begin counts a call that begins at c.Now, and returns true. If the call must not
// be made, Begin changes nothing and returns false: see Backend.BeginCall, which
// uses it.
func (c *EffectCalls) Begin(repeat time.Duration) bool {
	if c.Answer != nil {
		return false
	}

	// After a failover the database's clock can be behind BegunAt.
	since := max(0, c.Now.Sub(c.BegunAt))
	tooLateToRepeat := c.Unclear() > 0 && since >= repeat
	if tooLateToRepeat {
		return false
	}

	if c.Unclear() == 0 {
		c.BegunAt = c.Now
	}
	c.Calls++
	c.CalledAt = c.Now
	return true
}
