// Package bench measures what a claim costs on a user's own database. [Run]
// compares several styles of handling messages with a reference that does the
// same work: pgbench on PostgreSQL, a minimal loop elsewhere. They take turns,
// so that a slow moment of the machine affects all of them. [Prune] measures
// messages while old claims are deleted.
//
// There is no worker, so no claim travels with the previous COMMIT. pgbench runs with -M
// prepared. database/sql has no pipeline, and so needs one more round trip.
//
// After many duplicates, Yekbar reads the claim first, without a transaction. A handler
// that fails before it has sent a change is taken out of its batch; otherwise, and with a
// BatchHandler, the batch runs again.
//
// With --prune, four workers delete at the lowest pace, while messages come at a steady
// rate. A message's time begins when it is due.
package bench
