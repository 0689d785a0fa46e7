package yekbar

import (
	"context"
	"runtime/debug"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/run/writeback"
)

// protect calls fn, which runs the user's code. If fn panics or calls runtime.Goexit, the error is a
// *PanicError. call describes fn for the warning that it doesn't return.
func (a *attempt) protect(ctx context.Context, call hang.Call, fn func() error) error {
	// A worker replaces a goroutine that ends, and notices a function that doesn't return. So fn can
	// run in the worker's goroutine, which saves two switches for each message.
	if a.worker != nil {
		return callHere(ctx, a.worker, fn)
	}

	// runtime.Goexit would end the goroutine of any other caller, so fn gets a new goroutine.
	result := handling.Start(func() error {
		handling.GrowStack(0)
		return fn()
	}, newPanicError)
	return a.hangs.Await(ctx, call, result)
}

// protectPure is protect for a function that doesn't use the database. ctx need not have a deadline.
func protectPure(ctx context.Context, worker handling.Watcher, hangs *hang.Watch, call hang.Call, fn func() error) error {
	if worker != nil {
		return callHere(ctx, worker, fn)
	}
	return callInGoroutine(func() (err error) {
		hangs.Run(call, func() { err = fn() })
		return err
	})
}

// callHere calls fn in the worker's goroutine, and tells the worker how fn has failed.
func callHere(ctx context.Context, worker handling.Watcher, fn func() error) (err error) {
	returned := false
	defer func() {
		if returned {
			return
		}

		// Without a panic's value, fn has called runtime.Goexit. Then no error can be returned to
		// the worker, so it is told here.
		p := &PanicError{Value: recover(), Stack: debug.Stack()}
		if p.Value == nil {
			worker.HandlerExited(p)
		}

		// Some ORMs panic with a statement's error. If the transaction runs again, nothing has failed.
		err = p
		if !writeback.RunsAgain(ctx) {
			err = handling.Failed(worker, p)
		}
	}()

	err = fn()
	returned = true
	return handling.Failed(worker, err)
}

// callInGoroutine waits for fn. If fn panics or calls runtime.Goexit, the error is a *PanicError.
func callInGoroutine(fn func() error) error {
	return handling.Run(fn, newPanicError)
}

func newPanicError(value any, stack []byte) error { return &PanicError{Value: value, Stack: stack} }
