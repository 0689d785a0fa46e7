// Package channel has two operations for the channels with which the worker's goroutines wake and
// stop each other. Neither operation blocks.
package channel

// Signal wakes the goroutine that waits on c, or the next goroutine that does. c needs a buffer of
// one. Signals that nobody has received yet count as one signal.
func Signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed. Nothing may be sent on c. A nil channel is never closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
