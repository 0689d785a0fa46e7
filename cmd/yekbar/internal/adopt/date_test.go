package adopt

import (
	"errors"
	"testing"
	"time"
)

func TestDatesAsTheyAreWritten(t *testing.T) {
	for want, texts := range map[string][]string{
		"2025-12-20T22:15:00Z": {
			"20.12.2025 22:15:00", "20.12.25 22:15", "20. 12. 2025, 22.15", "2025/12/20 22:15:00", "20/12/2025 22:15", "20-12-2025 22:15:00",
			"12/20/2025 10:15:00 PM", "12/20/25 10:15\u202fp.m.", "20 Dec 2025 22:15:00", "20-DEC-25 10.15.00.000000 PM", "Dec 20 2025 10:15PM",
			"Saturday, December 20th, 2025 at 10:15 PM", "Sat Dec 20 22:15:00 UTC 2025", "Sat, 20 Dec 2025 17:15:00 -0500",
			"Sat Dec 20 2025 23:15:00 GMT+0100 (Central European Standard Time)", "2025-12-20 23:15:00 +0100 CET m=+0.5",
			"2025-12-21 03:45:00.0000000 +05:30", "2025-12-20T23:15+01:00[Europe/Berlin]", "2025-12-20 22:15:00 UTC", "2025-12-20 22:15",
			"20251220T221500Z", "20251220221500", "2025年12月20日 22:15", "２０２５/１２/２０ ２２:１５",
		},
		"2025-03-04T00:00:00Z":    {"04.03.2025", "4 Mar 2025 12:00 AM", "20250304"},
		"2025-03-03T12:00:00.25Z": {"03/03/2025 12:00:00.25 PM", "Mar  3 2025 12:00:00:250PM"},
	} {
		for _, text := range texts {
			if got, err := parseTime(text, ""); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("%q: %v, %v; want %s", text, got, err, want)
			}
		}
	}
	for want, texts := range map[error][]string{
		errNoUnit:   {"46011.9270833333", "45720"},
		errNoOrder:  {"04/03/2025", "20/12/25"},
		errNoTime:   {"31/02/2025", "20/20/2025", "20.12.2025 25:00", "12/20/2025 13:00 PM", "2025-12-20 22:15 IST", "15:00.0", "20/12", "########", "1.77E+12"},
		errTooEarly: {"0001-01-01T00:00:00Z", "30.12.1899", "1970-01-01"},
	} {
		for _, text := range texts {
			if got, err := parseTime(text, ""); !errors.Is(err, want) {
				t.Errorf("%q: %v, %v; want %v", text, got, err, want)
			}
		}
	}
}
