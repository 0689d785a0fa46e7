package outboxtable

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

func TestTheBellWakesOnlyThoseWithWork(t *testing.T) {
	var b Bell
	for want, ring := range map[string]func(){
		"[any charge mail relays]": b.Ring,
		"[any relays]":             b.RingRelays,
		"[any charge]":             func() { b.RingEffect("charge") },
	} {
		listeners := map[string]<-chan struct{}{"any": b.Rung(), "relays": b.RelaysRung(), "charge": b.EffectRung("charge"), "mail": b.EffectRung("mail")}
		ring()

		var woken []string
		for _, name := range slices.Sorted(maps.Keys(listeners)) {
			select {
			case <-listeners[name]:
				woken = append(woken, name)
			default:
			}
		}
		if got := fmt.Sprint(woken); got != want {
			t.Errorf("%s were woken, want %s", got, want)
		}
	}
}
