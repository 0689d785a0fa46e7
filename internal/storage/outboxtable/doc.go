// Package outboxtable is the outbox's part of the contract in package storage: the rows of its table,
// the [Queue] through which relays and people reach them, and the [Bell] that wakes relays.
package outboxtable
