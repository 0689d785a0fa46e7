// Package recovering plans yekbar recover and yekbar rewind. They repair the damage after a
// database was restored, or failed over, to an earlier moment.
//
// Brokers and other systems don't go back with the database. That causes two problems:
//
//   - A broker counts messages as acknowledged whose changes and claims are lost. So the broker is
//     rewound: it delivers them again. A message that still has its claim is a duplicate.
//   - These messages plan their effects again, but the calls may have been made already. So each
//     call is marked as possibly made, before its effect may run.
//
// A recovery has two parts, because a person starts the workers in between:
//
//  1. [PlanBegin] pauses the effects, and rewinds the brokers (begin.go).
//  2. The workers apply the lost messages again. The calls that they plan have to wait.
//  3. [PlanFinish] waits for that backlog (backlog.go), marks the calls (mark.go), and resumes the
//     effects (finish.go).
//
// By default, every waiting call becomes "unknown", even that of a new order: it is a dead letter,
// and a person must find out whether it was made. If the calls have kept their idempotency keys,
// they only become "unclear", and workers resolve them as after a crash: see
// [Options.SameKeysSince]. Every step may be repeated. Between the runs, package recovery keeps the
// state in the audit log, where the workers read it too.
//
// A recovery neither waits for timers nor changes them. Package timers deals with a restore itself.
// If a lost timer is set again only after the finish, its calls are not marked, but they keep their
// idempotency keys.
//
// [PlanCancel] ends a recovery that was begun by mistake. [PlanNothingRestored] ends a worker's
// false alarm. [PlanRewind] rewinds the broker of one consumer, and leaves the effects alone.
package recovering
