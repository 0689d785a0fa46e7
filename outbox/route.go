package outbox

import (
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/destinations"
)

// A Route sends the messages of matching topics to a publisher.
type Route struct {
	// Pattern is a topic of parts that are separated by dots. * matches one part,
	// and > at the end matches one or more: "orders.*", "orders.>".
	//
	// Or it is a topic filter of MQTT, whose levels are separated by slashes. + matches one
	// level, and # at the end matches any number: "commands/+/stop", "commands/#".
	Pattern string
	To      broker.Publisher
}

func (r Route) validate() error {
	validatePattern := r.validateParts
	if destinations.IsFilter(r.Pattern) {
		validatePattern = r.validateLevels
	}
	if err := validatePattern(); err != nil {
		return err
	}

	if r.To == nil {
		return fmt.Errorf("the route of %q has no publisher", r.Pattern)
	}
	return nil
}

func (r Route) validateParts() error {
	parts := strings.Split(r.Pattern, ".")
	for i, p := range parts {
		switch {
		case p == "":
			return fmt.Errorf("the pattern %q has an empty part", r.Pattern)
		case p == ">" && i < len(parts)-1:
			return fmt.Errorf("the pattern %q has > before its end", r.Pattern)
		case p != "*" && p != ">" && strings.ContainsAny(p, "*>"):
			return fmt.Errorf("the pattern %q has %q: * and > stand for whole parts. Between slashes, write + or #", r.Pattern, p)
		case p == "#" || p == "+":
			return fmt.Errorf("the pattern %q has %s between dots, where it is no wildcard: write * for one part, or > for the rest", r.Pattern, p)
		}
	}
	return nil
}

func (r Route) validateLevels() error {
	levels := strings.Split(r.Pattern, "/")
	for i, level := range levels {
		switch {
		case level == "#" && i < len(levels)-1:
			return fmt.Errorf("the pattern %q has # before its end", r.Pattern)
		case level != "+" && level != "#" && strings.ContainsAny(level, "+#*>"):
			return fmt.Errorf("the pattern %q has %q: between slashes, the wildcards are + and #, and stand for whole levels", r.Pattern, level)
		}
	}
	return nil
}

func (r Route) matches(topic string) bool { return destinations.Matches(r.Pattern, topic) }
