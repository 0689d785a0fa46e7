// Package retryafter reads the HTTP header Retry-After (RFC 9110, 10.2.3).
package retryafter

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Longest is the longest pause that a server can ask for.
const Longest = 24 * time.Hour

// Parse returns the pause of a header, or 0 if it names none. The standard has whole seconds
// and HTTP dates. Parse also reads fractions, units, Unix times and other dates.
func Parse(v string, now time.Time) time.Duration {
	return min(max(parse(strings.TrimSpace(v), now), 0), Longest)
}

func parse(v string, now time.Time) time.Duration {
	if at, err := http.ParseTime(v); err == nil {
		return at.Sub(now)
	}
	for _, layout := range []string{"Mon, 2 Jan 2006 15:04:05 GMT", "Mon, 2 Jan 2006 15:04:05 UTC", "Mon, 2 Jan 2006 15:04:05 -0700", time.RFC3339} {
		if at, err := time.Parse(layout, v); err == nil {
			return at.Sub(now)
		}
	}
	v, _, _ = strings.Cut(v, ",") // a proxy may join two headers
	if d, err := time.ParseDuration(v); err == nil {
		return d
	}
	n, err := strconv.ParseFloat(v, 64)
	if err != nil || strings.Trim(v, "0123456789.") != "" {
		return 0
	}
	for _, perSecond := range []float64{1, 1000} { // a Unix time, in seconds or milliseconds
		if left := n/perSecond - float64(now.Unix()); max(left, -left) < Longest.Seconds() {
			return time.Duration(left * float64(time.Second))
		}
	}
	return time.Duration(min(n, Longest.Seconds()) * float64(time.Second))
}
