package storage

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// An EffectSession plans effects in an open transaction.
type EffectSession interface {
	yekbar.Session
	// Installation returns the random ID of the store's tables. A restore or a
	// failover does not change it.
	Installation(ctx context.Context) (string, error)
	// PlanEffect stores h, which must be parked, and its claim. If the message has
	// a claim already, PlanEffect writes nothing and returns that claim. h.Delay is
	// negative for an effect that shall pass others: it is then due in the past.
	//
	// While another transaction plans the same message, PlanEffect waits. After
	// the time wait the error is ErrInFlight. If h is Ordered, the transaction
	// first waits until all others have ended that planned an Ordered message of
	// the same ordering key. So the positions follow the order of the commits.
	PlanEffect(ctx context.Context, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error)
	// EndEffect deletes the record of an effect's calls, because this transaction
	// applies the effect.
	EndEffect(ctx context.Context, consumer, messageID string) error
}

// A WatermarkSession reads a consumer's watermark (see [Window]) in an open transaction.
// With it, a message that takes effect again after its claim was pruned can plan its effects
// again. Without it, the old effects are taken for the new ones.
type WatermarkSession interface {
	yekbar.Session
	// ReadWatermark returns the zero time if the consumer has no watermark. It locks nothing.
	ReadWatermark(ctx context.Context, consumer string) (time.Time, error)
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
// be made, Begin changes nothing and returns false: see EffectStore.BeginCall, which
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

// An EffectStore counts the calls of effects. An effect gets its record with the first
// call, or with a person's decision (see EffectOperator).
type EffectStore interface {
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
	// With [IfVersion], the error is ErrChanged if it is parked in another version.
	//
	// The error is [ErrRestoreAlarm] while a worker's alarm of a restore holds the effect.
	//
	// The returned record includes the call that begins.
	BeginCall(ctx context.Context, consumer, messageID string, repeat time.Duration) (c EffectCalls, begun bool, err error)
	// UndoCalls records that all calls did nothing. It changes nothing and
	// returns false if another call has begun since c was read.
	UndoCalls(ctx context.Context, consumer, messageID string, c EffectCalls) (bool, error)
	// SetAnswer stores the destination's answer, if there is a record. An
	// answer of nil is stored as an empty one.
	SetAnswer(ctx context.Context, consumer, messageID string, answer []byte) error
}

// An EffectOperator shows the calls of effects to people, and carries out their
// decisions. Each change is written to the audit log in the same transaction.
type EffectOperator interface {
	// FindCalls returns the records of these messages, by message ID. Messages
	// without a record are left out.
	FindCalls(ctx context.Context, consumer string, messageIDs []string) (map[string]EffectCalls, error)
	// EffectDone stores the answer of an effect, which is parked or dead, and
	// makes it due at once. A worker then makes the change that follows, without
	// a call. If answer is nil, a stored answer stays, and otherwise an empty one is
	// stored. The error is ErrNotHeld if there is no such message. The audit log's
	// action is "done", with the answer.
	EffectDone(ctx context.Context, consumer, messageID string, answer []byte, by yekbar.Actor) error
	// RepeatEffect lets a worker make the call of a dead effect again, although
	// it may have taken effect. It forgets the answer, the attempts and the
	// errors. If key is not empty, the next calls use it. Otherwise they use the
	// same key as before. The error is ErrNotHeld if the message is not dead. The
	// audit log's action is "again".
	RepeatEffect(ctx context.Context, consumer, messageID, key string, by yekbar.Actor) error
	// AssumeCalled is for a database that was restored from a backup: calls may
	// have been made that it doesn't know of. AssumeCalled records such a call for
	// each held message of the consumer that has no unclear one and no answer. The
	// call may have begun at any time since the message was held. So BegunAt is that
	// time, and CalledAt is the present. AssumeCalled returns how many calls it has
	// recorded. The audit log's action is "restored".
	AssumeCalled(ctx context.Context, consumer string, by yekbar.Actor) (int, error)
}

// A RateStore lets all workers of an effect share a rate limit. Each call needs a turn: a
// moment before which it doesn't begin. The interface is optional.
type RateStore interface {
	// ReadRate changes and locks nothing. For an unknown effect only Now is set.
	ReadRate(ctx context.Context, consumer string) (EffectRate, error)
	// TakeTurn does [EffectRate.Take] for one caller at a time.
	TakeTurn(ctx context.Context, consumer string, interval, within time.Duration) (wait time.Duration, taken bool, err error)
	// PauseCalls moves PausedUntil to d from now, unless it is later already.
	PauseCalls(ctx context.Context, consumer string, d time.Duration) error
}

// EffectRate is the state of an effect's rate limit. Times are those of the database's clock.
type EffectRate struct {
	LastTurn    time.Time     // may be in the future; zero: there was none
	Interval    time.Duration // with which LastTurn was taken
	PausedUntil time.Time     // the destination wants no call before it; zero: it never said so
	Now         time.Time
}

// Pause returns how long the destination still wants no calls, or 0.
func (r EffectRate) Pause() time.Duration { return max(0, r.PausedUntil.Sub(r.Now)) }

// Wait returns the time until the next free turn, if turns are interval apart. Turns that
// nobody took are not saved up.
func (r EffectRate) Wait(interval time.Duration) time.Duration {
	return max(r.Pause(), r.LastTurn.Add(interval).Sub(r.Now))
}

// Take returns the time until the next free turn. It takes that turn unless the time is
// longer than within.
func (r *EffectRate) Take(interval, within time.Duration) (wait time.Duration, taken bool) {
	wait = r.Wait(interval)
	if wait > within {
		return wait, false
	}

	r.LastTurn = r.Now.Add(wait)
	r.Interval = interval
	return wait, true
}
