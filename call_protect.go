package yekbar

import (
	"context"
	"runtime/debug"

	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/hang"
)

// protect calls fn. If fn panics or calls runtime.Goexit, it returns a
// *PanicError.
//
// runtime.Goexit ends the goroutine, so protect runs fn in a new one. Under a worker
// it runs fn in the worker's goroutine, which saves two switches for each message.
// If that goroutine ends, the worker is told, and replaces it.
//
// A worker also notices a function that doesn't return. Without one, hangs reports it as call.
func protect(ctx context.Context, hangs *hang.Watch, call hang.Call, fn func() error) error {
	if w := handling.WatcherOf(ctx); w != nil {
		return callHere(w, fn)
	}
	return hangs.Await(ctx, call, handling.Start(func() error {
		handling.GrowStack(0)
		return fn()
	}, newPanicError))
}

// protectPure is protect for a function that doesn't use the database. ctx need not have a deadline.
func protectPure(ctx context.Context, hangs *hang.Watch, call hang.Call, fn func() error) error {
	if w := handling.WatcherOf(ctx); w != nil {
		return callHere(w, fn)
	}
	return callInGoroutine(func() (err error) {
		hangs.Run(call, func() { err = fn() })
		return err
	})
}

func callHere(w handling.Watcher, fn func() error) (err error) {
	returned := false
	defer func() {
		if returned {
			return
		}
		p := &PanicError{Value: recover(), Stack: debug.Stack()}
		if p.Value == nil { // runtime.Goexit: nothing returns to the caller
			w.HandlerExited(p)
		}
		err = handling.Failed(w, p)
	}()
	err = fn()
	returned = true
	return handling.Failed(w, err)
}

func callInGoroutine(fn func() error) error {
	return handling.Run(fn, newPanicError)
}

func newPanicError(value any, stack []byte) error { return &PanicError{Value: value, Stack: stack} }
