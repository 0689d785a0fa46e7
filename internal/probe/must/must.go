// Package must ends a test when one of its steps fails.
package must

import (
	"errors"
	"testing"
)

// Succeed ends the test unless all errors are nil. Call it in the test's own goroutine.
func Succeed(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Get returns the result of a call. It has no test to end, so it panics at an error. Use it
// where only a mistake in the test can fail.
func Get[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
