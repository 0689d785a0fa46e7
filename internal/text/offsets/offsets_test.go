package offsets_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/internal/text/offsets"
)

func TestIsBefore(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"9", "10", true},
		{"10", "9", false},
		{"7", "007", false},
		{"1700-9", "1700-10", true},
		{"1701-0", "1700-10", false},

		// A partition may have no position, and some entries only name its log.
		{"", "1", false},
		{"0", "4fa1.3", false},
		{"2026-01-02T10:00:00Z", "2027-01-02T10:00:00Z", false},
	} {
		if got := offsets.IsBefore(c.a, c.b); got != c.want {
			t.Errorf("IsBefore(%q, %q) = %v, want %v", c.a, c.b, got, c.want)
		}
	}
}
