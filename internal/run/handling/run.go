package handling

import "runtime/debug"

// Run calls fn in a new goroutine and returns its error. If fn panics or calls runtime.Goexit, Run
// returns the result of failed. failed gets the stack, and the panic's value or nil for Goexit.
func Run(fn func() error, failed func(value any, stack []byte) error) error {
	return <-Start(fn, failed)
}

// Start is Run without waiting for the result.
func Start(fn func() error, failed func(value any, stack []byte) error) <-chan error {
	done := make(chan error, 1)
	go func() {
		returned := false
		defer func() {
			if !returned {
				done <- failed(recover(), debug.Stack())
			}
		}()

		err := fn()
		returned = true
		done <- err
	}()
	return done
}

// GrowStack makes the stack of a new goroutine large enough for a database driver: 16 kB, the
// largest size that the runtime keeps ready. Without it, the stack grows in several steps for every
// message, which took a tenth of the processor's time.
//
// Pass 0. The argument and the result only keep the compiler from removing the array.
//
//go:noinline
func GrowStack(i int) byte {
	var room [12 << 10]byte
	return room[i]
}
