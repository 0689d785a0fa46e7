package deploy

import "testing"

func TestSubjectsOverlap(t *testing.T) {
	for _, c := range []struct {
		one, other string
		want       bool
	}{
		{"orders.0", "orders.0", true},
		{"orders.0", "orders.*", true},
		{"orders.*", "*.placed", true},
		{"orders.eu.placed", "orders.>", true},
		{"orders", ">", true},
		{"orders.0", "orders.1", false},
		{"orders.*", "refunds.>", false},
		{"orders.*", "orders.eu.placed", false},
		{"orders", "orders.>", false},
	} {
		if subjectsOverlap(c.one, c.other) != c.want || subjectsOverlap(c.other, c.one) != c.want {
			t.Errorf("%s and %s: want the overlap %v", c.one, c.other, c.want)
		}
	}
}
