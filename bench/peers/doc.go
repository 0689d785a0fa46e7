// Command peers compares Yekbar with other ways to take messages into PostgreSQL.
// Each contestant is used as its own documentation says, and works in its own
// process:
//
//	make bench-peers
//	make bench-peers BENCHFLAGS="--kills 10"
//	make bench-pairs BENCHFLAGS="--only hand-written,yekbar"
//
// For each message a contestant records that it was handled, changes rows,
// commits and acknowledges. All have the same number of database connections.
//
// # Method
//
// A rate is that of a backlog, from its first tenth to the last acknowledgement.
// Contestants with batches get more messages. Processor time is the user and system time of
// the contestant's process. Round trips are those to the database. Both are per message. On
// loopback the cores are the limit, so a saved round trip gains little.
//
// For latencies, messages come one by one at half the rate of the hand-written consumer, or
// half the contestant's own if that is less. Watermill's consumer has the hand-written
// transaction. A turn with --work takes about five seconds, and includes the first batches,
// which give way to each other.
//
// With --kills, every tenth message is published twice, and the handler fails once for one
// in a hundred. SIGKILL comes at a random message, and a lease is 5 s. Each message has its
// own row, so the counts are exact.
//
// # Further results
//
// Five rounds of make bench-peers on the machine of docs/benchmarks.md, as ratios to the
// hand-written consumer:
//
//	case                                       8 at once  p50, p99 ms  32 at once  p50, p99 ms
//	hand-written                               1.00       2.4, 13.8    1.00        2.6, 12.0
//	Yekbar, a Handler                          1.06       2.6, 15.5    1.00        3.2, 17.7
//	… with worker.Adaptive                     2.59       3.3, 17.5    2.33        3.6, 15.9
//	… that uses pgxstore.Queue                 4.89       2.9, 12.8    4.06        2.7, 12.9
//	a StatementHandler                         1.39       1.8, 15.8    1.46        1.9, 12.1
//	a BatchHandler, batches of up to 100       5.05       2.7, 10.7    4.81        3.0, 12.4
//	Watermill 1.5.1 with watermill-nats 2.1.3  0.73       1.9, 7.7     0.63        2.1, 9.0
//	watermill-sql 4.1.2                        1.31       5.7, 33.3    1.04        6.5, 34.1
//	River 0.51.2, unique jobs                  0.26       26.7, 55.6   0.29        34.8, 92.9
package main
