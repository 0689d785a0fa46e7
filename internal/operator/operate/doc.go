// Package operate decides what an operator sees and may do: list, show, replay,
// discard, pause and so on. It prints nothing.
//
// A method of [Operator] that reads returns a value, whose JSON form is the one that
// the program promises. A method that changes something is called Plan…, and returns a
// [Plan]. An [Error] carries its next step as data.
//
// IDs, payloads and errors in the results come from producers. Escape them before
// you show them.
package operate
