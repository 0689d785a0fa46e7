// Package bench measures what a claim costs on a user's own database. [Run]
// compares several styles of handling messages with a reference that does the
// same work: pgbench on PostgreSQL, a minimal loop elsewhere. They take turns,
// so that a slow moment of the machine affects all of them. [Prune] measures
// messages while old claims are deleted.
//
// # Results
//
// These were measured on the machine of docs/benchmarks.md. There is no worker, so no claim
// travels with the previous COMMIT. The reference is pgbench -M prepared. Messages a second
// in five rounds with --time 1s:
//
//	case                                     8 clients  ratio  p50, p99 ms  32 clients  ratio  p50, p99 ms
//	pgbench                                  3,168      1.00                3,238       1.00
//	pgbench, the statements in one pipeline  5,177      1.71                5,628       1.70
//	pgx without a claim                      3,537      1.06   1.9, 9.3     4,288       1.16   6.6, 17.8
//	pgx, hand-written, with a claim          2,627      0.78   2.7, 8.9     3,491       1.03   9.6, 24.5
//	a Handler                                2,795      0.82   2.6, 9.5     2,808       0.88   10.9, 28.8
//	… that uses pgxstore.Queue               3,223      0.95   2.2, 7.8     3,335       1.13   9.1, 24.5
//	a StatementHandler                       3,708      1.15   1.9, 6.1     4,342       1.63   5.9, 18.6
//	sqlstore over database/sql               2,045      0.64   3.6, 9.9     2,472       0.70   13.4, 38.1
//	batches of 100                           17,884     5.28   42, 115      15,648      4.83   140, 599
//	batches of 100, one UPDATE for all       19,453     5.97   36, 119      13,055      4.41   187, 733
//
// At 32 clients, most batches wait for rows of another batch: use fewer at once, or
// worker.Adaptive. database/sql has no pipeline, and so needs one more round trip.
//
// The next two tables and --claims have 8 clients and three rounds:
//
//	case                                MariaDB  SQLite
//	minimal loop, messages/s            2,006    1,485
//	a Handler                           0.76     0.79
//	batches of 100                      3.01     3.67
//	batches of 100, one UPDATE for all  12.78    4.07
//
// The reference for other messages is the same pgbench, which changes one row of many:
//
//	case                                                          ratio
//	every message is a duplicate (--duplicates 100): a Handler    5.68
//	all messages change one row (--hot): a Handler                0.45
//	… that uses pgxstore.Queue                                    0.54
//	… batches of 100, one UPDATE for all                          10.76
//	1 % of the handlers fail (--failing 1): batches of 100        7.77
//	… with one UPDATE for all                                     5.08
//	20 rows a message, in any order (--lines 20): batches of 100  0.62
//
// After many duplicates, Yekbar reads the claim first, without a transaction. A handler
// that fails before it has sent a change is taken out of its batch; otherwise, and with a
// BatchHandler, the batch runs again. Batches with 20 rows a message deadlock, and then run
// one after the other.
//
// With --style ordinary --claims 2000000, a UUIDv7 (--ordered-ids) takes 68 bytes in the
// index instead of 88. It is inserted faster, and touches the same few pages. Random IDs
// are fine while the index fits into memory.
//
// With --prune 500000 --time 6s, four workers delete at the lowest pace, while 500 messages
// come each second. A message's time begins when it is due. Five rounds:
//
//	case                      claims deleted/s  p50 ms  p99 ms
//	at rest                                     1.65    4.4
//	while claims are deleted  1,840             1.74    15.9
package bench
