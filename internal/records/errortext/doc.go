// Package errortext groups errors by their cause.
//
// The pattern of an error is its text with an ellipsis in place of each value. Errors with
// the same pattern have the same cause. A pattern hides nothing reliably, so it is data like the
// error itself. Package errorkind has what everybody may see.
//
// A value is found in two ways. [Stamped] compares a new error with its message, and
// stores where the message's values stand. [Pattern] also finds values by their shape, which
// works for errors of earlier releases and for values from elsewhere.
//
// A lower-case word counts as a value only if it is quoted, or if the message has it in that very
// spelling. A binary, compressed or encoded payload is not unpacked for that comparison.
//
// The results are for people. No decision of a worker depends on them.
package errortext
