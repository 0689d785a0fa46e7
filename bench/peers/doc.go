// Command peers compares Yekbar with other ways to take messages into PostgreSQL.
// Each contestant is used as its own documentation says, and works in its own
// process:
//
//	make bench-peers
//	make bench-peers BENCHFLAGS="--kills 10"
//	make bench-pairs BENCHFLAGS="--only hand-written,yekbar"
//	make bench-pairs BENCHFLAGS="--only yekbar --against 298aeb04"
//	make bench-timers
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
// transaction. A turn with --work includes the first batches, which give way to each other.
//
// With --kills, every tenth message is published twice, and the handler fails for one in a
// hundred, once in each process. SIGKILL comes at a random message, and a lease is 5 s. Each
// message has its own row, so the counts are exact. The time includes the last process's start.
//
// With --against, the worker of an earlier commit takes turns with the others, on today's tables.
//
// With --timers, all work in the benchmark's process, with one pool and one database. A move is a
// transaction that gives a random timer a later time. Neither Yekbar's service nor River's client
// runs meanwhile, and the IDs of River's jobs are kept in memory. After each turn, the table must
// have as many timers as before, and the moved ones must have their new time.
//
// Then a service with default settings runs beside the waiting timers. Its consumer sets a timer
// for each message from NATS, and the timer's handler inserts a row. A timer is late from its due
// time to the call of that handler, at 100 timers a second. Each must fire once, and not early.
package main
