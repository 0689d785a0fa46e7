package yekbar

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// This file has the optional interfaces that the package worker needs of a store:
// HoldingStore, AttemptStore, RetentionStore, RegistryStore, PositionStore and MinuteStore.

// A State says what happens with a message. It is stored in the message's claim.
type State string

const (
	StateApplied State = "applied" // the change is committed; later copies are duplicates
	StateParked  State = "parked"  // the database keeps the message until a worker tries it again
	StateDead    State = "dead"    // a dead letter: the database keeps the message until a person decides
)

// A new reason also needs a row in the internal package reasons.

// Why a message is held.
const (
	ReasonDelayed     = "delayed"       // parked: it failed and is tried again later
	ReasonBehindKey   = "behind-key"    // parked: an earlier message of its ordering key is held
	ReasonReplayed    = "replayed"      // parked: a person wants it tried again
	ReasonPlanned     = "planned"       // parked: an effect that was not tried yet
	ReasonNearLimit   = "near-limit"    // parked: the broker would soon have given it up (its delivery limit)
	ReasonSlowTenant  = "slow-tenant"   // parked: other messages of its tenant hang, see Config.Tenant
	ReasonAttempts    = "attempts"      // dead: it has failed as often as allowed
	ReasonPermanent   = "permanent"     // dead: the handler's error is permanent
	ReasonConflict    = "conflict"      // dead: its ID was claimed with another payload
	ReasonIdentity    = "identity"      // dead: it has no usable ID
	ReasonUndecodable = "undecodable"   // dead: the delivery could not be decoded
	ReasonCrash       = "crash"         // dead: processes died while they handled it alone
	ReasonBoundary    = "boundary"      // dead: the handler ended or left its transaction
	ReasonBeyond      = "beyond-window" // dead: it is so old that its claim may have been deleted
	ReasonUnknown     = "unknown"       // dead: an effect whose call may have been made, and must not be repeated
)

// StateOf returns the state of a message that is held for this reason: StateParked or
// StateDead. A reason that this release doesn't know counts as dead.
func StateOf(reason string) State {
	if reasons.Of(reason).Parked {
		return StateParked
	}
	return StateDead
}

// A HeldMessage is a message that the database keeps for a consumer, because it is
// parked or dead. The broker counts it as acknowledged.
//
// A worker ends each of its Errors with the time and the release, in square brackets. A
// store keeps the texts as they are.
type HeldMessage struct {
	Consumer, MessageID string
	State               State
	Message             Message
	Raw                 []byte   // the delivery's bytes, if it could not be decoded
	Fingerprint         []byte   // of the claim
	Reason              string   // one of the Reason constants
	Errors              []string // one for each attempt, newest last
	Attempts            int      // number of failed attempts
	Ordered             bool     // later held messages of its ordering key wait for it, if they are Ordered too
	// Delay is used by Hold: how long a parked message waits. Due is when that time
	// is over, by the database's clock.
	Delay    time.Duration
	Due      time.Time
	At       time.Time // when it was last held, by the database's clock; for a dead message, when it died
	Position int64     // number in the order in which messages were taken over
	Version  Version   // set by the store when it reads the message; Hold ignores it
}

// A HoldingStore keeps messages that a consumer could not apply, so that they
// can be acknowledged.
type HoldingStore interface {
	// Hold stores h and its claim in one transaction, and deletes its attempts (see
	// AttemptStore). If the message already has a claim, the claim's state decides:
	//
	//   - applied: nothing is written, and held is false, because the message took
	//     effect. But with ReasonBoundary the claim becomes dead: it doesn't prove
	//     that the change was committed.
	//   - parked: h replaces the held message and keeps its position.
	//   - dead: nothing is written, and held is true.
	//
	// With [IfVersion], the version decides instead. Unclaimed stores only a message
	// without a claim, or in place of a claim whose result begins with [IgnoredResult].
	// Another version replaces only that held message, parked or dead, and keeps its position.
	//
	// If the database can't take a message of this size, the error is ErrTooLarge, and
	// not ErrUnavailable.
	Hold(ctx context.Context, h *HeldMessage) (held bool, err error)
	// TakeDue returns up to limit parked messages of a consumer that are due, the
	// longest due first. Each becomes due again after lease, unless it was applied
	// or held again by then. A message that is Ordered waits until there is no
	// earlier held message of its key that is Ordered.
	TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*HeldMessage, error)
	// HeldKeys returns the ordering keys of the consumer's held messages that are
	// Ordered.
	HeldKeys(ctx context.Context, consumer string) ([]string, error)
}

// HeldID returns the MessageID under which a message without a usable ID is
// held. It is a hash of place, the message's place in the broker. If the broker
// has no lasting places, pass the delivery's bytes. A redelivery then gets the
// same MessageID. No identity of another message can be equal to it.
func HeldID(place []byte) string {
	sum := sha256.Sum256(place)
	return hashPrefix + "raw:" + hex.EncodeToString(sum[:])
}

// A Version identifies the content of a held message. Workers and people read a held
// message, and act on it later. With its version they can't overwrite or apply a
// message that somebody else has changed in between: see [IfVersion] and Claim.Version.
//
// It is made from the content, because earlier releases raise no version number. The
// empty Version asks for no check.
type Version string

// Unclaimed is the Version of a message that has no claim.
const Unclaimed Version = "unclaimed"

// ErrChanged reports that a message is not in the version that the caller has read.
// Nothing was written. For errors.Is it is also ErrNotHeld.
var ErrChanged = fmt.Errorf("%w in the version that was read: somebody else has changed it", ErrNotHeld)

// ContentVersion is for stores, which set HeldMessage.Version to it. A lease doesn't
// change it, and neither does MakeDue.
func (h *HeldMessage) ContentVersion() Version {
	// plannedVersion in pgxstore computes the same in SQL.
	sum := sha256.New()
	_, _ = fmt.Fprintf(sum, "%q %q %d %q %d %x\n", h.State, h.Reason, h.Attempts, h.Errors, h.Position, h.Fingerprint) // a hash has no errors
	sum.Write(h.Message.Payload)
	return Version(hex.EncodeToString(sum.Sum(nil)[:16]))
}

// HoldVersion is a Version that needs no content. It changes whenever the message is
// replayed or held again, also if it dies of the same error as before. It may be used
// alone, or appended to the ContentVersion.
func (h *HeldMessage) HoldVersion() Version {
	return Version(fmt.Sprintf("@%s.%s.%d.%d.%d", h.State, h.Reason, h.Attempts, h.Position, h.At.UnixNano()))
}

// Check is for stores. It returns ErrChanged unless v is empty, or a version of
// stored. stored is the held message, which the store has locked, or nil.
func (v Version) Check(stored *HeldMessage) error {
	content, _, hasHold := strings.Cut(string(v), "@")
	switch {
	case v == "":
	case stored == nil,
		content != "" && Version(content) != stored.ContentVersion(),
		hasHold && v[len(content):] != stored.HoldVersion():
		return ErrChanged
	}
	return nil
}

type versionKey struct{}

// IfVersion returns a context for one change of a held message. The store makes the
// change only if the message is in version v, and otherwise returns ErrChanged:
//
//	err := store.Discard(yekbar.IfVersion(ctx, h.Version), h.Consumer, h.MessageID, by)
//
// These methods check it: Hold, BeginCall, Replay, ReplayAnyway, MakeDue, Discard,
// EffectDone, RepeatEffect, and the outbox's Retry and Discard.
func IfVersion(ctx context.Context, v Version) context.Context {
	return context.WithValue(ctx, versionKey{}, v)
}

// WantedVersion is for stores. It returns the version that IfVersion has set, or "".
func WantedVersion(ctx context.Context) Version {
	v, _ := ctx.Value(versionKey{}).(Version)
	return v
}

// Attempts are the attempts so far of a message that is neither applied nor held.
type Attempts struct {
	Failed  int      // attempts that the message itself made fail
	Crashed int      // processes that died while they handled the message alone
	Errors  []string // of the failed attempts, newest last, at most ten
	// Running: another process began to handle the message and may still be doing
	// so.
	Running bool
}

// An AttemptStore counts a message's failures, for all workers and over their
// restarts. So a message that kills its process is found, too. Only messages that
// failed, or that a broker delivered again for an unknown reason, have a row.
type AttemptStore interface {
	// AddFailure records a failed attempt, which also ends a start, and returns
	// the new counts.
	AddFailure(ctx context.Context, consumer, messageID, failure string) (Attempts, error)
	// Start records that this process begins to handle the message, alone, and
	// will end within the given time.
	//
	// If an earlier start has not ended although its time is over, its process
	// died, and the store counts a crash. If its time is not over yet, Start
	// returns Running and records nothing.
	//
	// The record must survive a crash of this process, not one of the database. So
	// Start need not wait for the disk.
	Start(ctx context.Context, consumer, messageID string, within time.Duration) (Attempts, error)
	// ClearStart ends a start without a failure, because the message was given
	// back to the broker.
	ClearStart(ctx context.Context, consumer, messageID string) error
	// ClearAttempts deletes the message's row, because the message was applied.
	ClearAttempts(ctx context.Context, consumer, messageID string) error
}

// An AttemptSession deletes a message's attempts in the transaction that applies it. That
// saves the commit of AttemptStore.ClearAttempts.
type AttemptSession interface {
	Session
	// ClearAttempts deletes the message's row when the transaction commits. If in is not
	// the session's own store, it does nothing and returns false: a store that wraps it may
	// keep the attempts elsewhere.
	ClearAttempts(ctx context.Context, in AttemptStore, consumer, messageID string) (cleared bool, err error)
}

// A Window is the time for which a consumer can recognise duplicates.
type Window struct {
	// Watermark is the time before which claims may have been deleted. If the
	// broker received a message before it, and the message has no claim, it may
	// have been applied.
	Watermark time.Time
	// Now is the time of the database's clock.
	Now time.Time
}

// A RetentionStore deletes applied claims that are older than Config.Retention.
type RetentionStore interface {
	// Watermark advances the watermark and returns the current one. The zero time
	// means that none has been published. It must be called before Prune deletes
	// anything.
	//
	// The watermark advances to the database's time minus retention, with these
	// limits. It never goes back, and never lies before the consumer was first
	// seen. Between two calls it advances at most twice as far as time has passed,
	// and more than ten minutes count as ten: so if a consumer was down for a long
	// time, no claim is deleted that a redelivery still needs. With KeepForever it
	// doesn't advance.
	Watermark(ctx context.Context, consumer string, retention time.Duration) (Window, error)
	// Prune deletes up to limit claims that were applied before a watermark that
	// was published at least a minute ago, with their results and attempts.
	//
	// Each call looks at a limited number of claims, and the next call continues
	// there; more is true until the last one is reached. Only one process at a
	// time prunes a consumer: for others Prune returns 0 and false.
	Prune(ctx context.Context, consumer string, limit int) (deleted int, more bool, err error)
}

// A Registration is what a worker tells the database about its consumer when it
// starts.
type Registration struct {
	Consumer string
	// Subscription names what the consumer reads, as the broker adapter calls
	// it. If it is "", it is neither stored nor compared.
	Subscription string
	// FormerNames are earlier names of the consumer. Everything that is stored
	// under them moves to Consumer.
	FormerNames []string
	// PauseFirst gives the workers of a former name time to stop. Register pauses the name,
	// moves nothing, and returns ErrTransient. A later call without PauseFirst moves the
	// rows, once those workers have no open claims. A store may ignore it.
	PauseFirst bool
}

// A RegistryStore knows all consumers and what they read.
type RegistryStore interface {
	// Register stores a consumer the first time. Later it compares the
	// subscription, and returns a *SubscriptionError if it is another one.
	//
	// Before it returns, it moves the claims, held messages and other rows
	// of former names, in batches. The audit log, the figures of workers, links
	// and the state of a rate limit stay under the old name.
	// Of two claims of the same message, the applied one is kept, otherwise
	// the only one whose effect has begun a call, otherwise that of the new name.
	// Each call also moves rows that came late, even without r.FormerNames.
	//
	// A former name is paused, and is refused with a *RenamedError. But if its
	// r.FormerNames has the newer name, the rename is reversed.
	Register(ctx context.Context, r Registration) error
	// ConfirmSubscription allows the consumer to read another subscription.
	ConfirmSubscription(ctx context.Context, consumer, subscription string, by Actor) error
}

// A SubscriptionError reports a consumer that was started over another subscription
// than before. Messages there that have the same IDs as earlier ones would be taken
// for duplicates.
type SubscriptionError struct{ Consumer, Stored, Subscription string }

func (e *SubscriptionError) Error() string {
	return fmt.Sprintf("yekbar: consumer %q is registered for %q, but was started for %q. If both have the same messages, run: yekbar consumers confirm %s --subscription %s --reason TEXT. "+
		"Only if the messages are different, use another consumer name: under that name, each message is new",
		e.Consumer, e.Stored, e.Subscription, words.ShellQuote(e.Consumer), words.ShellQuote(e.Subscription))
}

// A RenamedError reports a worker that uses the former name of a consumer.
type RenamedError struct{ Consumer, Now string }

func (e *RenamedError) Error() string {
	return fmt.Sprintf("yekbar: consumer %q was renamed to %q, which has its claims: stop the workers that use the old name. To take the rename back, start them with worker.Config{FormerNames: []string{%[2]q}}", e.Consumer, e.Now)
}

// A FormerNameError reports a consumer that was renamed without
// worker.Config.FormerNames: the broker counts a message as acknowledged that has a
// claim only under the former name. For errors.Is it is ErrBehindBroker.
type FormerNameError struct{ Consumer, Former, MessageID string }

func (e *FormerNameError) Error() string {
	return fmt.Sprintf("yekbar: consumer %q has no claim of message %q, which was handled under the name %q: if that is the consumer's former name, set worker.Config{FormerNames: []string{%q}}, which moves the claims. If both consumers need the messages, give the new one a subscription of its own. Don't rewind the broker: without the claims, each message would take effect again", e.Consumer, e.MessageID, e.Former, e.Former)
}

// Is makes every FormerNameError an ErrBehindBroker.
func (e *FormerNameError) Is(target error) bool { return target == ErrBehindBroker }

// A PositionStore remembers up to where a consumer has acknowledged its
// messages. So a worker notices if the database was restored to an earlier
// moment, or if a standby took over that lacked the last transactions.
type PositionStore interface {
	// SavePositions stores positions by partition. Other partitions keep theirs.
	SavePositions(ctx context.Context, consumer string, positions map[string]string) error
	// Positions returns the saved positions by partition.
	Positions(ctx context.Context, consumer string) (map[string]string, error)
}

// ErrBehindBroker means that the broker counts messages as acknowledged that
// have no claim in the database.
var ErrBehindBroker = errors.New("yekbar: the database is behind the broker")

// A WorkerMinute has the counts of one worker, relay or HTTP handler in one minute of the
// database's clock, and how it was doing at the end. Each also has a row for every ten
// minutes, so that the figures of a day are read from a tenth of the rows.
//
// A row has no payload and no error text. A failed write affects neither messages nor a
// worker's Health.
type WorkerMinute struct {
	// These four are the key.
	Width    time.Duration // one minute or ten
	Minute   time.Time     // the beginning, a multiple of Width
	Consumer string        // "" for a relay
	Worker   string        // random, and new after each restart

	Kind, Release, Host, State string
	Problems, Topics           []string
	// Warnings and Setup need version 7 of the tables. Older tables store the row without them.
	Warnings []Warning
	Setup    string // the settings that running processes compare; a store only keeps it
	// StartedAt is when the worker began, StateAt is when its State did. SeenAt is up to
	// when the row counts.
	StartedAt, StateAt, SeenAt time.Time

	// Failed counts attempts that will be repeated.
	Applied, Duplicates, Failed, Died int64

	// Lag is the age of the oldest waiting message at SeenAt, and MaxLag is the highest
	// Lag of the row. Both are whole milliseconds. Without HasLag, Lag is unknown.
	Lag, MaxLag time.Duration
	HasLag      bool
}

// A MinuteStore keeps the figures that yekbar status and the console show. If its tables
// are too old for them, each method returns ErrNotMigrated.
//
// Rows of a former name (see RegistryStore) are read with the consumer's new name.
// The methods return rows in any order. from is compared with WorkerMinute.Minute.
type MinuteStore interface {
	// MinuteClock returns the time by the database's clock.
	MinuteClock(ctx context.Context) (time.Time, error)
	// SaveMinutes stores rows with different keys. Each replaces the stored row of its
	// key, unless that has a later SeenAt. So a call that is repeated, or that reaches
	// the database late, does no harm.
	SaveMinutes(ctx context.Context, rows []WorkerMinute) error
	// PruneMinutes deletes some of the rows whose Minute is before a time. more says
	// that there may be others.
	PruneMinutes(ctx context.Context, before time.Time) (more bool, err error)
	// Minutes returns the rows of a width.
	Minutes(ctx context.Context, width time.Duration, from time.Time) ([]WorkerMinute, error)
	// LastMinutes is Minutes with only the newest row of each worker.
	LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]WorkerMinute, error)
	// SumMinutes is Minutes with the rows of each Minute and Consumer added up. It sets
	// these two, the four counts, and the highest MaxLag. A former name may have a sum of
	// its own.
	SumMinutes(ctx context.Context, width time.Duration, from time.Time) ([]WorkerMinute, error)
}
