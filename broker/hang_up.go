package broker

import "fmt"

// ErrHungUp is an [ErrOutage] of Publish that the message may have caused. The server ended the
// connection after the message was sent, and before it confirmed it. Some servers refuse a message
// in that way, and all others on the connection fail with it.
//
// The outbox then sends the message alone, and counts attempts if the server keeps hanging up on
// it. So a publisher must know that the server itself is there, for example by its answer to a
// login or a ping. A proxy without a server also accepts connections, and then ends them.
var ErrHungUp = fmt.Errorf("%w: the server hung up before it confirmed the message", ErrOutage)
