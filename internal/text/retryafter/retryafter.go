// Package retryafter reads the HTTP header Retry-After (RFC 9110, 10.2.3).
package retryafter

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

// Longest is the longest pause that a server can ask for.
const Longest = 24 * time.Hour

// Parse returns the pause that a header asks for, up to Longest. The header must have whole
// seconds or an HTTP date. For any other value, and for a time in the past, Parse returns 0.
func Parse(header string, now time.Time) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return min(max(at.Sub(now), 0), Longest)
	}

	// With ErrRange, Atoi returns the largest or the smallest int.
	seconds, err := strconv.Atoi(header)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0
	}

	// The limits come first, because the multiplication could overflow.
	seconds = min(max(seconds, 0), int(Longest/time.Second))
	return time.Duration(seconds) * time.Second
}
