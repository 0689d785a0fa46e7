// Package flow decides how many messages a worker holds, and how many it runs together.
//
// With too few messages, handlers are idle. With too many, messages wait in this worker although
// another process could run them. The right numbers depend on the handlers' speed:
//
//   - [PaceMeter] measures that speed after each attempt.
//   - [PrefetchRule] says before each Receive how many deliveries the worker may fetch.
//   - [BatchSize] says before each attempt how many messages may share its transaction.
//   - [ConnectionLimit] lets fewer handlers run if they wait for each other's connections.
//
// Nothing here does I/O.
package flow
