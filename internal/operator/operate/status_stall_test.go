package operate

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
)

func TestWhichFiguresAreAStall(t *testing.T) {
	// Each letter is a minute: with applied messages, with failures, with both, or with nothing.
	for history, want := range map[string]struct{ effect, messages bool }{
		"aaffffff": {true, true}, "aaaaafff": {true, false}, "af......": {true, false},
		"aaaaaaff": {}, "ab.....f": {}, "bbbbbbbb": {}, "fffffffa": {}, "ffa.....": {}, "........": {},
	} {
		s := &Series{Running: 1}
		for _, minute := range history {
			s.Points = append(s.Points, map[rune]Point{'a': {Applied: 1}, 'f': {Failed: 1}, 'b': {Applied: 1, Failed: 1}}[minute])
		}
		now := time.Now()
		a := &Activity{Now: now, From: now.Add(-8 * time.Minute), Step: time.Minute, Consumers: map[string]*Series{"c": s}, Outbox: s}
		stalls := func(c Consumer) bool {
			c.Name, c.Reasons = "c", map[string]int64{yekbar.ReasonDelayed: c.Parked}
			c.OldestParked = Time{now} // each attempt renews it
			return a.Stall(&c) != nil
		}
		if stalls(Consumer{Parked: 1, Effect: true}) != want.effect || stalls(Consumer{Parked: 1}) != want.messages || a.OutboxStalls(OutboxStats{Scheduled: 1}) != want.messages {
			t.Errorf("%s: want %+v", history, want)
		}
		if stalls(Consumer{}) || stalls(Consumer{Parked: 1, Paused: &Pause{}}) || a.OutboxStalls(OutboxStats{}) {
			t.Errorf("%s is a stall although nothing has waited", history)
		}
	}
}
