// Package messagelimit has the limits of a message's fields.
package messagelimit

// TypeOrKey is the length in bytes of the longest type and of the longest ordering key that a
// consumer or an effect accepts. Workers keep keys in memory, also those of parked and dead
// messages. Every topic of MQTT fits, because a topic may serve as either.
const TypeOrKey = 64 << 10
