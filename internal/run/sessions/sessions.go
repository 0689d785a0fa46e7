// Package sessions names the optional methods of a yekbar.Session that are not part of the public
// API. The consumer looks for them with a type assertion, and does without a missing method. So a
// wrong signature would go unnoticed, and a store should check its sessions at compile time.
package sessions

import "context"

// An Executor runs the statements of a yekbar.StatementHandler in an open transaction. The consumer
// needs that if it must write more than one claim for a message, or a note beside the claim.
//
// The type parameter is always yekbar.Statement. This package can't name that type, because the
// root package imports it.
type Executor[Statement any] interface {
	// Execute runs the statements, or queues them so that they run before COMMIT. It returns
	// yekbar.ErrUnsupported if it can't do that in this transaction.
	Execute(ctx context.Context, statements []Statement) error
}

// A UseWatcher can tell whether a handler has used its transaction. The consumer needs that to
// notice a handler that ignores a message without returning yekbar.ErrIgnored.
type UseWatcher interface {
	// WatchUse returns a function that reports whether the transaction was used after this call.
	// In doubt it reports true, because false can roll the handler's change back.
	WatchUse() (used func() bool)
}
