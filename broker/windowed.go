package broker

// Windowed is an optional interface of a Source with Capabilities.AckInOrder. Its broker sends only
// so many unacknowledged messages, and may drop further ones while that window is full.
//
// A worker receives the messages of such a source at once. It parks and acknowledges those that
// would keep the window full, also while their handlers run.
type Windowed interface {
	// Window returns how many messages may be unacknowledged. The answer may change, and is asked
	// for often, so it must not need the network.
	Window() int
}
