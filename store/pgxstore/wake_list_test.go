package pgxstore

import (
	"reflect"
	"strings"
	"testing"
)

func TestANotificationNamesTheEffectsOfAllItsCommits(t *testing.T) {
	for name, c := range map[string]struct {
		commits []wakeList
		want    wakeList
	}{
		"outbox":   {[]wakeList{{relays: true}}, wakeList{}},
		"effects":  {[]wakeList{{effects: []string{"a"}}, {effects: []string{"b", "a"}}}, wakeList{effects: []string{"a", "b"}}},
		"nudge":    {[]wakeList{{everybody: true}, {effects: []string{"a"}}}, wakeList{everybody: true}},
		"too long": {[]wakeList{{effects: []string{strings.Repeat("a", 8000)}}}, wakeList{everybody: true}},
	} {
		var a announcer
		for _, n := range c.commits {
			a.add(n)
		}
		sent := a.take()
		if got := *parseWakeList(sent.payload()); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: a listener hears %.20v, want %v", name, got.effects, c.want)
		}
	}
}
