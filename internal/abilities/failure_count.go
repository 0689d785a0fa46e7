package abilities

import "context"

// A FailureCounter is a yekbar.AttemptStore that can read a message's count without changing it.
// With a store that can't, a worker learns the count of a redelivery only from its next failure.
type FailureCounter interface {
	// CountFailures returns yekbar.Attempts.Failed of a message, or 0 if it has no record.
	CountFailures(ctx context.Context, consumer, messageID string) (int, error)
}
