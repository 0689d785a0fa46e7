package ordering

import (
	"testing"
	"testing/synctest"
	"time"
)

const unlimited = 100

// reserveAll returns how many messages of a key may be parked at once.
func reserveAll(keys *HotKeys, key string) (n int) {
	for n < unlimited && keys.Reserve(key) <= 0 {
		n++
	}
	return n
}

func TestAFullBacklogGrowsOnlyAsItDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := NewHotKeys(NewHeldKeys(), 3)
		keys.Set("hot", true, time.Second)

		if n := reserveAll(keys, "hot"); n != 4 {
			t.Errorf("%d messages are parked at once, want the first and a backlog of 3", n)
		}
		if wait := keys.Reserve("hot"); wait != 2*time.Second {
			t.Errorf("the next message waits for %v, want 2s", wait)
		}

		<-time.After(2 * time.Second)
		if n := reserveAll(keys, "hot"); n != 1 {
			t.Errorf("%d messages are parked after that wait, want 1", n)
		}
	})
}

func TestWhenAHotKeyLosesItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		held := NewHeldKeys()
		held.Add("held")
		keys := NewHotKeys(held, 3)
		keys.Set("held", true, time.Second)
		keys.Set("drained", true, time.Second)

		<-time.After(2 * time.Minute)
		keys.Set("recent", true, time.Second)
		keys.Set("cooled", true, time.Second)
		keys.Set("cooled", false, time.Second)

		for key, want := range map[string]bool{"held": true, "recent": true, "drained": false, "cooled": false} {
			if got := reserveAll(keys, key) < unlimited; got != want {
				t.Errorf("the key %q has a limit: %v, want %v", key, got, want)
			}
		}
	})
}
