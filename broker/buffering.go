package broker

// Buffering is an optional interface of a Source that keeps messages between calls of Receive.
type Buffering interface {
	// GiveBackBuffer gives those messages back to the broker, so that other processes get
	// them. A worker calls it if it can't start them soon, and if that risks neither an order
	// nor a delivery limit. While Receive runs, it may do nothing.
	GiveBackBuffer()
}
