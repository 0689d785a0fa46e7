package destinations

import (
	"slices"
	"strings"
)

// Matches reports whether a topic matches the pattern of a route. outbox.Route has the rules.
func Matches(pattern, topic string) bool {
	if IsFilter(pattern) {
		return matchesFilter(pattern, topic)
	}

	rest := topic
	for p := range strings.SplitSeq(pattern, ".") {
		if p == ">" {
			return rest != ""
		}

		part, after, more := strings.Cut(rest, ".")
		partMatches := part != "" && (p == "*" || p == part)
		if !partMatches {
			return false
		}

		rest = after
		if more && after == "" {
			return false // the topic ends with a dot
		}
	}
	return rest == ""
}

// IsFilter reports whether a pattern is a topic filter of MQTT: one of its levels is + or #.
func IsFilter(pattern string) bool {
	if !strings.ContainsAny(pattern, "+#") {
		return false
	}
	levels := strings.Split(pattern, "/")
	return slices.Contains(levels, "+") || slices.Contains(levels, "#")
}

// matchesFilter follows MQTT 5, 4.7.1. So "commands/#" also matches "commands".
func matchesFilter(filter, topic string) bool {
	hasLevel := true
	for f := range strings.SplitSeq(filter, "/") {
		if f == "#" {
			return true
		}
		if !hasLevel {
			return false
		}

		var level string
		level, topic, hasLevel = strings.Cut(topic, "/")
		if f != "+" && f != level {
			return false
		}
	}
	return !hasLevel
}
