// Command scale measures a service with many consumers, large tables, or one part in trouble:
//
//	make bench-scale
//	make bench-scale BENCHFLAGS="--cases idle --only pgxstore --top 10"
//	make bench-overload BENCHFLAGS="--only 'webhooks.*15 ms'"
//
// A case prints one table. Each row of it is a trial, with a database server of its own, because
// statements and transaction IDs are counted for a whole server. The trials of a case run at the
// same time. A replica is one process of the service.
//
// test/cmd/scale/BENCHMARKS.md describes the method of each case.
package main
