package kafkabroker

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker/brokerurl"
)

// Start says where a group starts in a partition for which it has no committed offset. It is
// one of the constants, or a time; see [StartAt].
//
// If the broker has forgotten the offsets, a worker goes on from the positions in its database
// instead, unless Start is Refuse. A broker does that 7 days after the last member left, or as
// offsets.retention.minutes says.
type Start string

// The values of Start. In Kafka, auto.offset.reset also applies to committed offsets that
// are out of range. Here the group then always continues with the first message that the
// topic still has, so that nothing more is lost, and the source reports a Loss.
const (
	// Earliest starts at the first message that the topic has.
	Earliest Start = "earliest"
	// Latest starts after the last message of a topic in which the group has no offset at all.
	// Otherwise a partition without an offset counts as added, and is read from its beginning.
	Latest Start = "latest"
	// Refuse makes Receive return an error instead, also if a committed offset is out of
	// range.
	Refuse Start = "none"
)

// StartAt starts at the first message whose timestamp is t or later. Use it to take a group
// over from a client that commits no offset in quiet partitions. Remove it afterwards, because
// it also applies to partitions that are added.
func StartAt(t time.Time) Start { return Start(t.UTC().Format(time.RFC3339Nano)) }

// time returns the time of StartAt.
func (s Start) time() (_ time.Time, ok bool) {
	t, err := time.Parse(time.RFC3339, string(s))
	return t, err == nil
}

// problem says why s can't be used, or returns "".
func (s Start) problem() string {
	switch t, isTime := s.time(); {
	case isTime && t.After(time.Now()):
		return "use a time in the past, because waiting messages would be skipped; is its time zone right?"
	case isTime, slices.Contains([]Start{"", Earliest, Latest, Refuse}, s):
		return ""
	}
	return `use "earliest", "latest", "none" or StartAt`
}

// readStart returns the option start or start_time, or "" if the URL has neither.
func readStart(u *brokerurl.URL) Start {
	start := Start(u.Enum("start", string(Earliest), string(Earliest), string(Latest), string(Refuse)))
	at := u.Time("start_time")

	switch {
	case at.IsZero() && u.Has("start"):
		return start
	case at.IsZero():
		return ""
	case u.Has("start"):
		u.Bad("start_time", "replaces start: use only one of them")
	case at.After(time.Now()):
		u.Bad("start_time", "is in the future: "+StartAt(at).problem())
	}
	return StartAt(at)
}
