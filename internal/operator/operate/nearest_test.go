package operate

import "testing"

func TestNearest(t *testing.T) {
	names := []string{"inventory", "mailer", "billing"}
	for name, want := range map[string]string{"inventroy": "inventory", "Inventory": "inventory", "mail": "mailer", "biling": "billing", "zzz": ""} {
		if got := nearest(name, names); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}
