package retryafter

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, time.March, 2, 12, 0, 0, 0, time.UTC)
	for want, values := range map[time.Duration][]string{
		0: {
			"", "0", "-1", "-9223372037", "-99999999999999999999999", "Mon, 02 Mar 2026 11:00:00 GMT",
			"soon", "0.25", "2s", "2, 2", "2026-03-02T12:00:02Z", "Mon, 02 Mar 2026 13:00:02 +0100",
		},
		2 * time.Second: {"2", "002", "Mon, 02 Mar 2026 12:00:02 GMT", "Monday, 02-Mar-26 12:00:02 GMT", "Mon Mar  2 12:00:02 2026"},
		Longest: {
			"86400", "86401", "1772452802", "9223372037", "99999999999999999999999",
			"Mon, 09 Mar 2026 12:00:00 GMT", "Fri, 31 Dec 9999 23:59:59 GMT",
		},
	} {
		for _, v := range values {
			if got := Parse(v, now); got != want {
				t.Errorf("Parse(%q) = %v, want %v", v, got, want)
			}
		}
	}
}
