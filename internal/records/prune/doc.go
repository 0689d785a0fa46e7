// Package prune deletes the expired claims of a consumer, at a pace that follows the need.
//
// # Why pruning is safe
//
// A deleted claim can't stop a duplicate. So each consumer has a watermark: the time before which
// its claims may have been deleted. Five rules together keep a message from taking effect twice.
// The file after each rule keeps it.
//
//  1. Only claims that were applied before the watermark are deleted. The claims of parked and
//     dead messages stay (store/sqlstore/retention.go).
//  2. The watermark stays one retention behind the database's clock (internal/storage/pruning.go). A
//     worker refuses a retention that is shorter than the broker's redeliveries, unless the user
//     gives a reason (worker/config_fit.go).
//  3. The watermark doesn't jump after a downtime, when the backlog still needs the old claims. It
//     moves at most twice as fast as the clock, and a gap between two moves counts as ten minutes at
//     most (internal/storage/pruning.go). During an outage a worker doesn't prune
//     (worker/internal/chore/pruning.go).
//  4. Claims are deleted by a watermark only after it has been stored for a minute
//     (internal/storage/pruning.go). So a worker that has just read the watermark has that minute
//     to look for a claim.
//  5. A worker never applies a delivery that the broker or the producer dates before the watermark.
//     For a delivery that may be so old, it needs a watermark that it has read within the last
//     second. If that delivery has no claim, it becomes a dead letter, and a person decides
//     (worker/too_old.go).
//
// Rule 5 needs a worker, and a message whose first time the broker or the producer tells. Otherwise
// only the length of the retention protects.
//
// # The pace
//
// A pass reads all claims of the consumer. So pruning then rests, until a thirtieth of them can
// have expired: see [RestingStore].
//
// Messages wait while claims are deleted. So at first a transaction deletes few claims, and
// a long pause follows it. The longer deleting lags behind, the larger the transactions and
// the shorter the pauses.
package prune
