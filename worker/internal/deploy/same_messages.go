package deploy

import (
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// This file decides whether two subscriptions may get the same messages. One program often runs once
// for each region, or for each part of a stream, with another consumer in each process.

// mayGetMessagesOf reports whether the worker may get the messages of a consumer whose queues it
// doesn't read. It is false only if something shows that the messages differ, because a queue may be
// bound to anything.
func (c *Checks) mayGetMessagesOf(subscription string, other *settings.Settings) bool {
	// An equal name on another queue belongs to another broker. But the ID of a queue may also change
	// with its broker's address. So this counts only if the broker keeps acknowledged messages: there
	// the check for a restore would find the claims of a former name.
	queuesKnown := len(queueHashes(c.Source)) > 0 && len(other.Queues) > 0
	if c.Positioner != nil && queuesKnown && subscription == c.Caps.Subscription {
		return false
	}

	broker, streams := streamsOf(c.Caps.Subscription)
	otherBroker, otherStreams := streamsOf(subscription)
	if broker == "" || broker != otherBroker {
		return false
	}

	equal := func(a, b string) bool { return a == b }
	return mayMeet(streams, otherStreams, equal) && mayMeet(c.subjects(), other.Subjects, subjectsOverlap)
}

// streamsOf splits the name of a subscription, such as "kafka orders,refunds/billing". It returns no
// streams for a broker whose subscriptions don't name any.
func streamsOf(subscription string) (broker string, streams []string) {
	broker, rest, _ := strings.Cut(subscription, " ")
	end := strings.LastIndexByte(rest, '/')
	if end < 0 || !slices.Contains([]string{"nats", "kafka", "redis"}, broker) {
		return broker, nil
	}
	return broker, strings.Split(rest[:end], ",")
}

// subjects returns the patterns with which the source selects from its stream, or nil.
func (c *Checks) subjects() []string {
	if c.SourceCan.Selective == nil {
		return nil
	}
	return c.SourceCan.Selective.Subjects()
}

// mayMeet reports whether an element of one list meets an element of the other. An empty list is
// unknown, and may meet any list.
func mayMeet(one, other []string, meet func(a, b string) bool) bool {
	if len(one) == 0 || len(other) == 0 {
		return true
	}
	return slices.ContainsFunc(one, func(a string) bool {
		return slices.ContainsFunc(other, func(b string) bool { return meet(a, b) })
	})
}

// subjectsOverlap reports whether some subject matches both patterns. A * stands for one part of a
// subject, and a > for all further parts.
func subjectsOverlap(one, other string) bool {
	a := strings.Split(one, ".")
	b := strings.Split(other, ".")
	for i := range min(len(a), len(b)) {
		if a[i] == ">" || b[i] == ">" {
			return true
		}

		hasWildcard := a[i] == "*" || b[i] == "*"
		if !hasWildcard && a[i] != b[i] {
			return false
		}
	}
	return len(a) == len(b)
}
