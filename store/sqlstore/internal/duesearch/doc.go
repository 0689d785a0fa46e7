// Package duesearch decides where sqlstore's TakeDue looks for due messages. It has no SQL:
// [Search.Take] makes a [Request], and the store answers with a [Page].
//
// TakeDue reads parked messages in the order in which they became due. A message is
// blocked if it waits for an earlier one of its ordering key. No index leaves the blocked
// ones out, so a Search remembers how far it has passed them, and continues there.
//
// A message that was passed is found again in one of two ways:
//
//   - The search watches keys, and looks up the first message of each. It watches the
//     keys that it has leased, and a few that it has found blocked.
//   - From time to time it goes back. That finds the keys that another process has freed
//     and left, and messages that were committed late.
//
// With more than fewPassed blocked messages, these may wait for a pause (see passPause) and
// one pass, or twice as long if many became blocked within lateCommit:
//
//   - the next message of an unwatched key that a discard or a stopped process has freed;
//   - an effect that commits more than lateCommit after Plan;
//   - a message that was locked when the search passed it;
//   - a message that becomes due after the clock was set back by more than lateCommit.
//
// Retries, replays and ended leases don't wait for the pause. But during a pass, a process
// takes hardly any parked messages of the consumer, and each process begins with a pass.
//
// Under an old snapshot, the search also passes empty due times: see leftovers.go.
//
// The search only chooses where to look. The database decides whether a message is the
// first of its key, and nothing is written about a blocked message.
package duesearch
