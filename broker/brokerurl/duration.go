package brokerurl

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// ParseDuration is time.ParseDuration with days and weeks, which come first:
// 30d, 2w, 1d12h. A day has 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	rest, total := text, time.Duration(0)
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"w", 7 * day}, {"d", day}} {
		number, after, ok := strings.Cut(rest, unit.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(number, 10, 64)
		if err != nil || n < 0 || n > int64((math.MaxInt64-total)/unit.length) {
			return 0, durationError(text)
		}
		total += time.Duration(n) * unit.length
		rest = after
	}
	if rest == "" && text != "" {
		return total, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil || (total > 0 && (d < 0 || d > math.MaxInt64-total)) {
		return 0, durationError(text)
	}
	return total + d, nil
}

func durationError(text string) error {
	return fmt.Errorf("%q is not a duration: use a number with a unit, such as 500ms, 30s, 15m (minutes), 12h, 30d or 2w", text)
}
