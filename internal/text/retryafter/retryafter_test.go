package retryafter

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, time.March, 2, 12, 0, 0, 0, time.UTC)
	for want, values := range map[time.Duration][]string{
		0:               {"", "0", "-1", "soon", "NaN", "Inf", "Mon, 02 Mar 2026 11:00:00 GMT", "1772452000"},
		time.Second / 4: {"0.25", ".25", "250ms"},
		2 * time.Second: {
			"2", "2.0", " 2 ", "2s", "2, 2", "1772452802", "1772452802000", "2026-03-02T12:00:02Z",
			"Mon, 02 Mar 2026 12:00:02 GMT", "Mon, 2 Mar 2026 12:00:02 GMT", "Mon, 02 Mar 2026 12:00:02 UTC", "Mon, 02 Mar 2026 13:00:02 +0100",
		},
		Longest: {"86401", "99999999999999999999999", "Mon, 09 Mar 2026 12:00:00 GMT"},
	} {
		for _, v := range values {
			if got := Parse(v, now); got != want {
				t.Errorf("Parse(%q) = %v, want %v", v, got, want)
			}
		}
	}
}
