// Package retryafter reads the HTTP header Retry-After (RFC 9110, 10.2.3).
package retryafter

import (
	"net/http"
	"strconv"
	"time"
)

// Longest is the longest pause that a server can ask for.
const Longest = 24 * time.Hour

// Parse returns the pause of a header that has seconds or a date, and otherwise 0.
func Parse(v string, now time.Time) time.Duration {
	if n, err := strconv.ParseUint(v, 10, 32); err == nil {
		return min(time.Duration(n)*time.Second, Longest)
	}
	if at, err := http.ParseTime(v); err == nil {
		return min(max(at.Sub(now), 0), Longest)
	}
	return 0
}
