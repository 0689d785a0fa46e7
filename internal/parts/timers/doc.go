// Package timers has the rules of timers. Users reach them through service.Timer.
//
// A timer is a parked message of a consumer without a broker. Its key is the ID of its claim, so a
// key has one claim and at most one held message, however often the timer is moved.
//
//	timer.go     makes a timer
//	set.go       Set and Cancel, in the caller's transaction
//	gate.go      decides which due timers may fire
//	consumer.go  knows how far the consumer has come that has set them
//	restore.go   what a restore of the database means for timers
//	fire.go      calls the handler
//
// # Why a timer fires once, or not at all
//
// Set, Cancel and the firing all lock the timer's rows, so they commit one after the other. The
// firing changes the claim from parked to applied, in the handler's transaction. It does so only if
// the held message still has the version that the worker has leased. Set changes that version, and
// Cancel deletes the message.
//
// # Why it doesn't fire too early
//
// A message that would move or cancel a timer may still wait in the broker, or be parked. So a due
// timer waits for the consumer whose handler has set it. If no consumer has, it waits for all consumers
// of the service. The worker has leased the timer by then, so the gate gives it back, which changes
// neither its version nor the time that it was due.
package timers
