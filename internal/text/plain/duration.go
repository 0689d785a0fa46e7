package plain

import "time"

// Round rounds a duration for a log or an error: 2m3s, 8.5s, 517ms or 12µs.
func Round(d time.Duration) time.Duration {
	switch size := d.Abs(); {
	case size >= time.Minute:
		return d.Round(time.Second)
	case size >= time.Second:
		return d.Round(100 * time.Millisecond)
	case size >= time.Millisecond:
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Microsecond)
}
