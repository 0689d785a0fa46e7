package yekbar

import (
	"context"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
)

// Errors of an [OperatorStore].
var (
	// ErrNotHeld: the message was applied, discarded or forgotten, or was never
	// held.
	ErrNotHeld = errors.New("yekbar: no such held message")
	// ErrNoClaim: the consumer has no claim of the message.
	ErrNoClaim = errors.New("yekbar: no such claim")
	// ErrMayRepeat: a dead message was not replayed, because it may have taken
	// effect already. See [MayRepeat].
	ErrMayRepeat = errors.New("yekbar: not replayed: the message may have taken effect already")
	// ErrUndecoded: a dead message was not replayed, because its delivery could
	// not be decoded. Replay it with a payload.
	ErrUndecoded = errors.New("yekbar: not replayed: the delivery could not be decoded, so the message needs a new payload")
	// ErrNotDiscarded: a message can't be restored. It was not discarded, or by a
	// release that kept no copy, or its ID was claimed again since, or its copy was
	// erased or has expired.
	ErrNotDiscarded = errors.New("yekbar: no discarded message to restore")
)

// An OperatorStore shows and changes claims and held messages, as the program yekbar does. The Store
// of pgxstore, sqlstore and memstore has these methods. Each change is written to the audit log in
// the same transaction.
type OperatorStore interface {
	// Held lists held messages, newest first.
	Held(ctx context.Context, f HeldFilter) iter.Seq2[*HeldMessage, error]
	// Replay parks a dead message at its position, due at once, and forgets its
	// attempts and errors.
	//
	// If payload is not nil, it replaces the message's payload. If the two differ, the
	// audit log first gets an entry "correct" with the new payload, and the replay's entry
	// keeps the old one. The claim keeps the old fingerprint, so that a late copy
	// of the original is treated as a duplicate.
	//
	// The error is ErrNotHeld; ErrMayRepeat if the message may have taken effect
	// already (see [MayRepeat]); or ErrUndecoded if it could not be
	// decoded and payload is nil.
	Replay(ctx context.Context, consumer, messageID string, payload []byte, by Actor) error
	// MakeDue lets a parked message be tried at once. The error is ErrNotHeld if
	// there is none.
	MakeDue(ctx context.Context, consumer, messageID string, by Actor) error
	// Discard gives up on a held message. Its claim stays, as dead, so that a late
	// copy is treated as a duplicate. yekbar dead restore can undo it. The error
	// is ErrNotHeld if there is no such message.
	Discard(ctx context.Context, consumer, messageID string, by Actor) error
	// Claim returns a claim, or ErrNoClaim.
	Claim(ctx context.Context, consumer, messageID string) (Claimed, error)
	// Forget deletes a claim, the held message and everything else that is
	// recorded for it. The next delivery applies the message again. The error is
	// ErrNoClaim if there is no claim.
	Forget(ctx context.Context, consumer, messageID string, by Actor) error
	// Consumers returns the status of all consumers, sorted by name. It is fast,
	// however many claims there are.
	Consumers(ctx context.Context) ([]ConsumerStatus, error)
	// SetPaused pauses or resumes a consumer. All its workers follow within
	// seconds. A former name of a renamed consumer stays paused. The error is
	// [ErrRestoreAlarm] for the resume of an effect that a worker's alarm of a restore holds.
	SetPaused(ctx context.Context, consumer string, paused bool, by Actor) error
	// Paused reports whether the consumer is paused, and by whom.
	Paused(ctx context.Context, consumer string) (by Actor, paused bool, err error)
	// Audit lists the entries of the audit log, newest first.
	Audit(ctx context.Context, f AuditFilter) iter.Seq2[*AuditEntry, error]
}

// A HeldFilter selects held messages.
type HeldFilter struct {
	Consumer, MessageID, Reason string // "": any
	State                       State  // "": parked and dead
	After                       int64  // the Position of the last message of the previous page; 0: begin with the newest
	Limit                       int    // 0: no limit
}

// A ConsumerStatus describes a consumer. Times are those of the database's clock.
type ConsumerStatus struct {
	Name         string
	Subscription string    // as registered; "": none
	Watermark    time.Time // claims before it may have been deleted; zero: none have been
	Parked, Dead int64
	Reasons      map[string]int64 // number of held messages by reason
	OldestParked time.Time        // zero: none is parked
	Paused       bool
	PausedBy     Actor
	PausedAt     time.Time
	// SeenAt is when a worker of the consumer last reported that it runs. It does
	// so every minute, also while the consumer is paused or idle. Zero: no worker
	// has run yet.
	SeenAt time.Time
	// SelfPausedAt is when a worker last reported that the consumer has paused itself,
	// because every message fails. It does so every 30 seconds, and takes the report back
	// when a message succeeds. An older report is that of a worker that has ended. Zero:
	// there is none.
	SelfPausedAt    time.Time
	SelfPauseReason string
}

// MayRepeat reports whether a message that is dead for this reason may have taken
// effect already:
//
//   - ReasonConflict: a message with the same ID and another payload took effect.
//   - ReasonBoundary: the handler left its transaction, and a part of its change
//     may be committed.
//   - ReasonBeyond: the message is so old that its claim may have been deleted.
//   - ReasonUnknown: an effect's call may have been made.
func MayRepeat(reason string) bool { return reasons.Of(reason).MayRepeat() }

// An Actor is the person who changes something by hand, and the reason. Both are
// required and are written to the audit log.
type Actor struct{ Name, Reason string }

// Validate reports a missing name or reason.
func (a Actor) Validate() error {
	if strings.TrimSpace(a.Name) == "" || strings.TrimSpace(a.Reason) == "" {
		return errors.New("yekbar: a name and a reason are required, for the audit log")
	}
	return nil
}

// An AuditEntry records one change that a person made.
type AuditEntry struct {
	ID int64
	At time.Time
	By Actor
	// Action is replay, correct, stop, due, discard, restore, forget, pause, resume or confirm;
	// for effects also done, again or restored. The program yekbar also writes
	// rewind, prune and import. The console writes show, which changes nothing, when
	// it shows a message's values. With Config.Entity there are reset, and outdated, which
	// the consumer itself writes when it skips a held message. Erase and expire remove content.
	Action              string
	Consumer, MessageID string
	// Detail depends on Action. Correct: the new payload. Replay: the payload that was
	// replaced. Discard and forget: a copy of the held message. Done: the answer. Rewind
	// and import: from where. Erasing and expiry remove the Detail and the Errors of a message.
	Detail []byte

	// The other fields are zero in entries that were written before version 5 of the
	// tables, or by an earlier release.

	// Batch is the ID of the bulk replay that a replay or a stop belongs to, or "".
	Batch string
	// These are the Errors, Attempts, At and Reason of the held message before the
	// actions that erase them: replay, again, done, discard and forget.
	Errors   []string
	Attempts int
	HeldAt   time.Time
	HeldAs   string
}

// An AuditFilter selects entries of the audit log.
type AuditFilter struct {
	Consumer string // "": any
	After    int64  // the ID of the last entry of the previous page; 0: begin with the newest
	Limit    int    // 0: no limit

	MessageID string // "": any. It is fast only together with Consumer.
	Batch     string // "": any
	NoDetail  bool   // don't read Detail, which can be a copy of a payload
}
