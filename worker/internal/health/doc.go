// Package health keeps a worker's present problems, which Worker.Health reports.
//
// Each problem has a topic, such as "database" or "prune". [Texts] lists the topics. A topic has one
// problem at a time. The parts of the worker tell the [Monitor] of a problem in two ways:
//
//   - A request has failed. They call [Monitor.Set], or [Monitor.Note] for a chore.
//   - A request may hang. They call [Monitor.Watch] before it, and it becomes a problem if it takes
//     too long.
//
// A problem usually ends when the next try succeeds. If no further try comes, the problem lapses:
// it ends by itself, by the rules in lapse.go.
//
// A request that got no answer is no problem if the process has just stood still, because it says
// nothing about the server then.
package health
