// Package duplicates estimates the share of duplicates among a consumer's latest messages.
package duplicates

import "sync/atomic"

// A Rate is a moving average of the share of duplicates, in which the latest message weighs an
// eighth. The zero value is ready for use.
type Rate struct {
	rate atomic.Int32 // in 1/1024
}

// Add counts a message. Concurrent calls may overwrite each other, which is good
// enough for an estimate.
func (r *Rate) Add(duplicate bool) {
	rate := r.rate.Load()
	next := rate - rate/8
	if duplicate {
		next += 1024 / 8
	}
	if next != rate {
		r.rate.Store(next)
	}
}

// IsHigh reports whether it pays to read the claim before each attempt: one read
// saves more time with the duplicates than it costs with the new messages.
func (r *Rate) IsHigh() bool { return r.rate.Load() > 1024/3 }
