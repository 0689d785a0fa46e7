// Package storetest is the test suite for the contract in package storage. Every store passes it,
// on each of its databases.
//
// A [Fixture] tells the suite how to make an empty store and how to change a
// few counters in the store's transactions. The counters stand for the tables
// of a user's handler.
//
//	func TestStore(t *testing.T) {
//		storetest.Run(t, storetest.Fixture[*sql.Tx]{New: newInstance, Dialect: "sqlite"})
//	}
//
// For a store that speaks SQL, [SQL] writes the counter functions. It needs the
// names of the store's tables and functions that execute a statement.
//
// Each check is a subtest, and its name is the guarantee that it tests. Checks
// run in parallel, each with its own Instance.
//
// A check that needs an optional interface is skipped if the store lacks it. So is a check with two
// open transactions, if the database has one writer.
//
// The suite runs in one process. It can't test a connection that breaks during
// COMMIT, a killed server or the database's write-ahead log: the tests in
// test/databases do that.
package storetest
