package pgxstore

import (
	"reflect"
	"strings"
	"testing"
)

func TestANotificationNamesTheEffectsOfAllItsCommits(t *testing.T) {
	for name, c := range map[string]struct {
		commits []news
		want    news
	}{
		"outbox":   {[]news{{relays: true}}, news{}},
		"effects":  {[]news{{effects: []string{"a"}}, {effects: []string{"b", "a"}}}, news{effects: []string{"a", "b"}}},
		"nudge":    {[]news{{everybody: true}, {effects: []string{"a"}}}, news{everybody: true}},
		"too long": {[]news{{effects: []string{strings.Repeat("a", 8000)}}}, news{everybody: true}},
	} {
		var a announcer
		for _, n := range c.commits {
			a.add(n)
		}
		sent := a.take()
		if got := *newsOf(sent.payload()); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: a listener hears %.20v, want %v", name, got.effects, c.want)
		}
	}
}
