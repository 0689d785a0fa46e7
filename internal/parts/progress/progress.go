// Package progress lets timers and yekbartest ask how far workers and services have come. Their
// methods Unwrap lead here, so that users get no further methods.
package progress

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// A Worker is what worker.Worker.Unwrap returns. It is safe for concurrent use.
type Worker interface {
	// ReportProgress has the worker tell other processes how far it has come, if its broker doesn't
	// show that. Their timers wait for it. Call it before Run.
	ReportProgress()

	// NoteBacklog notes the messages that the broker has for the consumer now. It returns nil while
	// the worker can't know them: before its start, in a pause, and in an outage of the broker.
	NoteBacklog(ctx context.Context) (Backlog, error)

	// Look has the worker do at once what it would do within seconds: ask whether it is paused, end
	// the pauses of the retries that wait in the worker, and take due messages from the database.
	// It is for tests.
	Look(ctx context.Context) (State, error)

	// SuspendTimers waits for a running poll for timers, and allows no other until resume is called.
	// It is for tests. If ctx ends first, it suspends nothing.
	SuspendTimers(ctx context.Context) (resume func())
}

// A Backlog reports whether all noted messages are applied, parked or dead by now. It is false while
// the consumer is paused or stopped. It may take half a second. Calls must not overlap.
type Backlog func(ctx context.Context) (handled bool, err error)

// A State is the result of a look.
type State struct {
	Busy   string // what the worker has left to do; "": nothing
	Events int64  // grows with all that the worker does
}

// A Service is what service.Service.Unwrap returns. It is safe for concurrent use.
type Service interface {
	// Running returns nil until Run has started the parts. It returns an error once Run has ended.
	Running() (*Parts, error)
}

// Parts are those of a running service.
type Parts struct {
	Store    storage.Backend
	Workers  []Worker
	HasRelay bool
}
