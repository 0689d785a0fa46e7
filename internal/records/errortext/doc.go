// Package errortext tells the words of an error from the values in it.
//
// The pattern of an error is its text with an ellipsis in place of each value. Errors with
// the same pattern have the same cause. People without the right to see data get only
// patterns. So where a text can be read in two ways, more of it is hidden.
//
// A value is found in two ways. [Stamped] compares a new error with its message, and
// stores where the message's data stands. [Pattern] also finds values by their shape, which
// works for errors of earlier releases and for data from elsewhere.
//
// The results are for people. No decision of a worker depends on them.
package errortext
