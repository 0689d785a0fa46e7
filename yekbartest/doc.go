// Package yekbartest tests that your own consumer makes each change once.
//
// Yekbar's tests prove its stores. They can't see a mistake in your handler: it writes
// through the pool instead of its transaction, hides an error, or relies on rows
// that another message is changing. [Run] finds these:
//
//	func TestInventory(t *testing.T) {
//		yekbartest.Run(t, yekbartest.Fixture[*sql.Tx]{Messages: samples, New: newShop})
//	}
//
// It first applies your sample messages without faults, and reads the state: the rows
// that you name, the planned effects, the timers, and the messages in the outbox. Each [Check] then
// applies them to a new database, with one kind of fault, and must find the same state. A
// failure shows the lines that differ, and the likely mistake.
//
// It assumes that your broker keeps no order, until Fixture.Order says that it does.
//
// SQLite and memstore need no server. But they isolate transactions more strictly than
// PostgreSQL and MariaDB do by default, which hides the mistake that [AtOnce] looks
// for. So also test on the kind of database that you use in production: see [Database].
//
// To test a whole service while it runs, call [Wait] instead of sleeping, and [Advance] to make
// timers, retries and scheduled messages due.
//
// Between other tests that share a database, call [Reset]. To test a handler's last attempt,
// use [WithAttempt].
//
// For a consumer in another language, or without Yekbar, use the command yekbar verify.
package yekbartest
