// Package endtoend measures how many messages a second Yekbar takes from each
// broker into PostgreSQL, with durable commits:
//
//	make bench-brokers
//	make bench-brokers BENCHFLAGS="-brokers nats,kafka -rounds 5 -cpuprofile cpu.out"
//
// For each broker it measures four things in turns, over several rounds:
//
//   - a bare loop that only receives and acknowledges, which shows the broker's limit
//   - a worker with a transaction for each message
//   - a worker with batches
//   - pgbench, which makes the same changes without a broker, and so shows the database's limit
//
// "make bench-memory" measures the memory of workers and relays: see BenchmarkMemory.
//
// Its tests are about several brokers together, such as a message that is received
// from one broker and published to another.
package endtoend
