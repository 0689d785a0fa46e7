// Package operate has the work of the operator's commands: list, show, replay,
// discard, pause and so on. An [Operator] reads or changes a store through its
// optional interfaces, and prints the result as text or JSON.
//
// IDs, payloads and errors come from producers. Before they are printed, characters
// that could control a terminal are escaped.
package operate
