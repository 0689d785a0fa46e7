// Package writeback gives handlers that run at the same time the result that they would have one by one.
//
// A handler "writes back" if it reads a table without a lock, and then updates that table, as an
// ORM's Find and Save do. At READ COMMITTED, two such handlers read the same value, and the second
// overwrites the change of the first. Two handlers that sum a balance and insert a booking both miss
// the other's booking. A higher isolation level prevents that: the database fails one of the two
// transactions. This package calls that failure a "conflict".
//
// But no level suits all handlers:
//
//   - A handler that only writes needs no protection. At a higher level, it would run into
//     conflicts on each row that many messages change.
//   - A handler that takes a lock and then reads must see the changes of the lock's previous owner.
//     At PostgreSQL's higher levels it sees a snapshot that is older than its lock.
//   - At a higher level, a handler always loses to a program that changes its row without a pause.
//     Only a lock gives it a place in the line.
//
// So the protection follows the handler's statements. Read the files in this order:
//
//	use.go        what one statement does with tables
//	history.go    the facts about the statements of one message
//	rule.go       which Level those facts need
//	watch.go      follows one transaction, and stops it if it has the wrong level
//	series.go     runs a stopped transaction again
//	protector.go  what a consumer keeps: habits.go, writes.go and turns.go
//
// The package does no I/O, and reads no SQL: sqlscan turns a statement into a [Use].
package writeback
