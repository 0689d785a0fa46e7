// Package verify tests a consumer from outside, in any language. It starts the user's
// worker, publishes sample messages, and stands between the worker and its database as a
// proxy.
//
// A trial has a new database and a new queue, and delivers the samples one at a time. The
// first trial has no fault: it is the clean run. It records the state after each message,
// and the statements and COMMITs that the message needs. Each check then makes one kind of
// fault, and must find the same states.
//
// Nothing stands between worker and broker in a check: a lost acknowledgement leaves the
// same state as a kill after COMMIT.
//
// # The way through the files
//
//  1. New (config.go) checks the flags, and reads the samples (messages.go) and the SQL of
//     --setup (script.go).
//  2. Run (run.go) makes the clean run (clean.go), and then runs each check (checks.go). If the
//     clean run fails, explain.go finds out what the worker did instead.
//  3. plan.go spreads the faults of a check over trials.
//  4. A trial (trial.go) creates its database (database.go, dialect.go) and starts the worker
//     (worker.go). start.go waits for a worker that creates its own tables or queue.
//  5. The trial publishes each message with its fault (fault_crash.go, fault_error.go).
//     traffic.go records the worker's statements. commits.go recognises the COMMITs and
//     statements of the clean run among them. keys.go chooses the unique keys to violate.
//  6. settle.go waits until the broker and the state (state.go) are at rest. judge.go compares
//     the state with that of the clean run. set_aside.go recognises a worker that records its
//     failures, and wipes.go recognises a worker that empties its tables at each start.
//  7. report.go and junit.go write the results.
//
// The goroutine that calls Run makes one trial after the other. The proxies' goroutines report
// statements at the same time, so traffic has a lock.
//
// # Words
//
//   - State: the rows that the queries of --state return.
//   - Plan: the faults of one trial, at most one for each message.
//   - Schedule: the steps of the present message so far, as sentences for the report.
//   - Spare: a second worker that is started early, to take the place of a killed worker.
//   - Wipe: a statement that removes all rows of a table.
package verify
