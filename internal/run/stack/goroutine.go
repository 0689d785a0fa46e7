package stack

import (
	"bytes"
	"runtime"
	"strings"
	"sync"
)

// A Goroutine is the number that Go prints in stacks.
type Goroutine string

// Current returns the caller's goroutine. It takes some microseconds.
func Current() Goroutine {
	head := make([]byte, 40)
	head = head[:runtime.Stack(head, false)]
	number, _, _ := strings.Cut(strings.TrimPrefix(string(head), "goroutine "), " ")
	return Goroutine(number)
}

// reading keeps handlers that hang together from taking a large buffer each.
var reading sync.Mutex

// Stack returns the present stack of g, or nil if it is not found. If g waits for handling.Start,
// it returns the stack of the function that runs there.
//
// Go can print only all goroutines together, and stops them for that.
func (g Goroutine) Stack() (s Stack) {
	reading.Lock()
	defer reading.Unlock()
	own := []byte("goroutine " + g + " ")
	child := []byte("\ncreated by " + yekbarModule + "/internal/run/handling.Start in goroutine " + g + "\n")
	for text := range bytes.SplitSeq(allGoroutines(), []byte("\n\n")) {
		if bytes.Contains(text, child) {
			return Parse(text)
		}
		if bytes.HasPrefix(text, own) {
			s = Parse(text)
		}
	}
	return s
}

// Within returns the calls that run inside the call whose printed line has this text. It looks
// in all goroutines, and returns nil if there is no such call.
func Within(call string) Stack {
	reading.Lock()
	defer reading.Unlock()

	for text := range bytes.SplitSeq(allGoroutines(), []byte("\n\n")) {
		if inner, _, found := bytes.Cut(text, []byte(call)); found {
			return Parse(inner)
		}
	}
	return nil
}

// allGoroutines returns at most 16 MiB, which is enough for about 10,000 goroutines.
func allGoroutines() []byte {
	const most = 16 << 20
	for size := runtime.NumGoroutine() << 11; ; size *= 4 {
		text := make([]byte, min(size, most))
		if n := runtime.Stack(text, true); n < len(text) || size >= most {
			return text[:n]
		}
	}
}
