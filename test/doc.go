// Package test has no code of its own. Its module proves the whole system, and is never released.
//
//	sim        the whole system under seeded faults, in virtual time
//	advice     refusals, warnings and checks, each with its advice followed
//	repo       the repository itself: imports, documents and CI
//	databases  stores, workers and effects on real databases
//	brokers    adapters and the outbox on real brokers, with real kills
//	program    the program, the console, the examples and the installation
//	harness    servers, drivers, processes and a browser for those tests
//	cmd        the tools that the Makefile calls
//
// CI has a stage for each of databases, brokers and program. A new package in one of these
// folders joins its stage.
package test
