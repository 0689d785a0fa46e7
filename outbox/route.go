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
	Pattern string
	To      broker.Publisher
}

func (r Route) validate() error {
	parts := strings.Split(r.Pattern, ".")
	for i, p := range parts {
		switch {
		case p == "":
			return fmt.Errorf("the pattern %q has an empty part", r.Pattern)
		case p == ">" && i < len(parts)-1:
			return fmt.Errorf("the pattern %q has > before its end", r.Pattern)
		case p != "*" && p != ">" && strings.ContainsAny(p, "*>"):
			return fmt.Errorf("the pattern %q has %q: * and > stand for whole parts", r.Pattern, p)
		}
	}
	if r.To == nil {
		return fmt.Errorf("the route of %q has no publisher", r.Pattern)
	}
	return nil
}

func (r Route) matches(topic string) bool { return destinations.Matches(r.Pattern, topic) }
