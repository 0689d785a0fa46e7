// Package chore has the regular work that a worker does beside its messages.
//
// The worker lists its chores in a [Schedule], which starts them and ends them at the right point
// of the shutdown. Each chore gets only the parts of the worker that it needs:
//
//   - [Pruning] deletes old claims.
//   - [HeldCount] counts parked and dead messages.
//   - [SelfPauseReport] shows a self-pause to operators.
//   - [LostMessages] records the messages that the broker has lost.
//   - [RiskWatch] warns if the broker can lose messages.
//   - [OrderWatch] warns if the broker doesn't keep their order.
//   - [WatchKeptMessages] warns if the broker keeps messages for longer than their claims last.
package chore
