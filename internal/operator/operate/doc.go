// Package operate decides what an operator sees and may do: list, show, replay,
// discard, pause and so on. It prints nothing.
//
// A method of [Operator] that reads returns a value, whose JSON form is the one that
// the program promises. A method that changes something is called Plan…, and returns a
// [Plan]. An [Error] carries its next step as data.
//
// IDs, payloads and errors in the results come from producers. Escape them before
// you show them.
//
// # The way of a change
//
// PlanDiscard (held_change.go) is a short example to follow.
//
//  1. The Plan… method checks its arguments, and reads the messages that the person has chosen
//     (choice.go). It remembers the version of each message, and changes nothing.
//  2. [Plan.Preview] says what would happen. The caller may show that, and ask the person.
//  3. [Plan.Apply] has the store change the messages (changes.go). The store leaves a message
//     alone if its version has changed. The result lists such a message as skipped.
//
// # Where to find what
//
// All commands use these files:
//
//	operator.go             the Operator, and the names of consumers
//	plan.go                 a change, and its dry run
//	errors.go, command.go   refusals, and the next steps that they name
//	names.go, search.go     from the ID that a person types to a claim's key
//
// A change of several messages chooses them (choice.go), and then checks and changes them
// (changes.go, held_change.go). The other files each belong to one subject:
//
//	status*, summary, activity*     how consumers and their workers are doing
//	list, show, causes*, failures   parked and dead messages
//	replay*                         trying dead messages again
//	restore*                        taking discarded messages back
//	effects*, outbox*               calls to other systems, and outgoing messages
//	claims, versions, audit         what was applied, and what people have changed
//	consumer, pause_all             pauses
//	confirm, removed, losses        changes and losses that a person confirms
//	erase*, expire, prune           deleting content, old messages and old claims
//
// Two parts are packages of their own. [lookup] searches claims and tells a message's story.
// Package recovering makes the plans that follow a restore of the database.
package operate
