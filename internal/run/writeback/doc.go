// Package writeback keeps handlers that run at the same time from overwriting each other's changes.
//
// A handler "writes back" if it reads a table without a lock, and then updates that table, as an
// ORM's Find and Save do. At READ COMMITTED, two such handlers read the same value, and the second
// overwrites the change of the first. A higher isolation level prevents that: the database fails one
// of the two transactions. This package calls that failure a "conflict".
//
// But no level suits all handlers:
//
//   - A handler that only writes needs no protection. At a higher level, it would run into
//     conflicts on each row that many messages change.
//   - A handler that takes a lock and then reads must see the changes of the lock's previous owner.
//     At PostgreSQL's higher levels it sees a snapshot that is older than its lock.
//
// So the level follows the handler's statements. A [Watch] gets the statements of one transaction,
// and stops a transaction that has the wrong [Level]. The consumer then runs it again at the right
// one. [Habits] remember that level for later messages. [Turns] keep conflicts rare.
//
// Turns can't hold back another consumer. If that consumer changes a row without a pause, a handler
// that writes the row back can lose until its attempt fails. Such a handler needs FOR UPDATE.
//
// The package does no I/O, and reads no SQL: sqlscan turns a statement into a [Use].
package writeback
