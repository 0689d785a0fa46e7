// Package channel has two operations on channels that never block.
package channel

// Signal wakes the goroutine that waits on c, or the next one that does.
func Signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
