package abilities

import "context"

// A GlanceStore tells the idle workers of a process with one statement whether they have
// anything to read. With a store that can't, each worker reads for itself.
type GlanceStore interface {
	// Glance reports whether the consumer should call TakeDue, and, if withKeys is set, whether
	// HeldKeys may find any. It waits a few milliseconds for other callers.
	//
	// True is always a right answer. It is also the answer after an error, and on a server that
	// takes no writes: the worker's own call then finds out what is wrong.
	Glance(ctx context.Context, consumer string, withKeys bool) (due, keys bool)
}
