package words

import (
	"testing"
	"time"
)

// A damaged row can have any time.
func TestAge(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for want, at := range map[string]time.Time{
		"-":        {},
		"119s":     now.Add(-119 * time.Second),
		"-3h":      now.Add(3 * time.Hour),
		"106751d":  now.AddDate(-1000, 0, 0),
		"-106751d": now.AddDate(1000, 0, 0),
	} {
		if got := Age(now, at); got != want {
			t.Errorf("%v: %s, want %s", at, got, want)
		}
	}
}
