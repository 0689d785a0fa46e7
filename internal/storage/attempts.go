package storage

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// attemptCounts counts a message's failures, for all workers and over their restarts. So a message
// that kills its process is found, too. Only messages that failed, or that a broker delivered again
// for an unknown reason, have a row.
type attemptCounts interface {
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

	// CountFailures returns Attempts.Failed of a message, or 0 if it has no record.
	CountFailures(ctx context.Context, consumer, messageID string) (int, error)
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

// SelfPauseID is the message ID under which a worker calls AddFailure to report that its consumer
// has paused itself. The last failure is yekbar.ConsumerStatus.SelfPauseReason. No message has this ID.
const SelfPauseID = messageids.HashPrefix + "self-pause"
