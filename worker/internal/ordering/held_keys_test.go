package ordering

import "testing"

func TestAKeyThatIsAddedDuringAReadStays(t *testing.T) {
	keys := NewHeldKeys()
	keys.Add("freed")
	keys.Add("held again")

	before := keys.Version()
	keys.Add("new")
	keys.Add("held again")
	keys.Replace([]string{"stored"}, before)

	for key, want := range map[string]bool{"freed": false, "held again": true, "new": true, "stored": true} {
		if got := keys.Has(key); got != want {
			t.Errorf("Has(%q) = %v, want %v", key, got, want)
		}
	}

	keys.Replace(nil, keys.Version())
	if !keys.IsEmpty() {
		t.Error("keys stay, although the next read has found none")
	}
}

func TestAPartialCopyIsNeverEmpty(t *testing.T) {
	keys := NewHeldKeys()
	keys.SetPartial(true)
	if keys.IsEmpty() {
		t.Error("a partial copy says that no key is held")
	}
}
