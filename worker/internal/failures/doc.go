// Package failures remembers a worker's recent failures.
//
// A single error seldom shows whether the message is bad, or the release, or a service that the
// handler needs. That takes a comparison with other attempts. So the worker notes failures and
// successes here, and passes the answers to package blame as evidence:
//
//   - [Streak]: have so many messages failed in a row that the consumer must pause itself?
//   - [Victims]: which messages may have become dead before the streak was long enough?
//   - [LostConnections]: does one message keep losing its connection while others succeed?
//   - [Overtaking]: does the destination of a failed effect work for other effects?
//   - [ByPlace]: how often has a delivery without an ID failed?
//
// All types keep their state in memory, and are safe for concurrent use.
package failures
