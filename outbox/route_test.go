package outbox

import (
	"testing"

	"github.com/yekbar-go/yekbar/broker"
)

func TestARouteMatchesTopicsOfMQTT(t *testing.T) {
	for _, test := range []struct {
		pattern, topic string
		want           bool
	}{
		{"commands/#", "commands/C7/stop", true},
		{"commands/#", "commands/v1.2", true},
		{"commands/#", "commands", true},
		{"commands/#", "commandsX/stop", false},
		{"commands/+/stop", "commands/C7/stop", true},
		{"commands/+/stop", "commands//stop", true},
		{"commands/+/stop", "commands/C7/stop/now", false},
		{"commands/+", "commands", false},
		{"v1.2/+", "v1.2/stop", true},
		{"#", "orders.placed", true},
		{"commands/stop", "commands/stop", true},
		{"jobs.c++", "jobs.c++", true},
		{"jobs.c#", "jobs.c", false},
	} {
		if got := (Route{Pattern: test.pattern}).matches(test.topic); got != test.want {
			t.Errorf("%q matches %q: %v, want %v", test.pattern, test.topic, got, test.want)
		}
	}
}

func TestAWildcardThatCannotMatchIsRefused(t *testing.T) {
	var publisher struct{ broker.Publisher }
	for pattern, valid := range map[string]bool{
		"commands/#": true, "/+/stop": true, "jobs.c#": true, "orders.>": true,
		"orders.#": false, "orders.+.placed": false, "commands/#/stop": false, "commands/*": false, "commands/+/>": false, "+/C7#": false,
	} {
		if err := (Route{Pattern: pattern, To: publisher}).validate(); (err == nil) != valid {
			t.Errorf("the pattern %q: %v, want valid: %v", pattern, err, valid)
		}
	}
}
