// Package verify tests a consumer from outside, in any language. It starts the user's
// worker, publishes sample messages, and stands between the worker and its database as a
// proxy.
//
// A trial has a new database and a new queue, and delivers the samples one at a time. The
// first trial has no fault: it is the clean run. It records the state after each message,
// and the statements and COMMITs that the message needs. Each check then makes one kind of
// fault, and must find the same states.
//
// To read the code, begin with run.go and checks.go. plan.go spreads a check's faults over
// trials, fault_crash.go and fault_error.go make them, and judge.go reads the outcome.
// start.go waits for a worker that creates its own tables or queue, and explain.go says why
// a clean run has failed.
//
// Nothing stands between worker and broker in a check: a lost acknowledgement leaves the
// same state as a kill after COMMIT.
package verify
