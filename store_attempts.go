package yekbar

import (
	"context"
	"time"
)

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
