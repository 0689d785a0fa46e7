// Package ordering keeps a worker's notes about ordering keys.
//
// Messages with the same ordering key must take effect one after the other. The worker's queue
// sees to that for the messages that are in the worker. This package remembers the facts that
// outlast a message:
//
//   - [HeldKeys] knows which keys have a message that waits in the database. The worker asks
//     before it runs a delivery, and parks the delivery behind that message.
//   - [HotKeys] knows which keys had so many messages that they filled the worker. The worker
//     asks before it parks another message of a key, so that it doesn't park without end.
//   - [KeyTimes] knows the time of each key's newest message. The worker adds each message that
//     it has applied or parked, and warns if a redelivery came too late.
//
// The package does no I/O. All its types are safe for concurrent use.
package ordering
