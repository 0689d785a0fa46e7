package service

import (
	"cmp"
	"fmt"
	"log/slog"
	"reflect"
	"slices"

	"github.com/yekbar-go/yekbar/broker"
)

// A reader is a consumer with its source.
type reader struct {
	consumer string
	source   broker.Source
}

// addReader refuses two consumers of one queue. Workers find them too, but only in one database.
func (s *Service[Tx]) addReader(r reader) {
	for _, other := range s.readers {
		switch {
		case !sameQueue(other.source, r.source):
		case other.consumer == r.consumer: // right if both have the same handler, which can't be compared
			cmp.Or(s.config.Logger, slog.Default()).Warn("a consumer was added twice with one subscription, so each of its handlers gets only a part of the messages: add it once, and use yekbar.ByType or worker.Config.Concurrency", "consumer", r.consumer)
		default:
			s.Check(fmt.Errorf("yekbar/service: the consumers %q and %q read the same source or subscription, and each would get only a part of the messages: open a source for each, with a durable, group or queue of its own. Or join the handlers with yekbar.ByType",
				other.consumer, r.consumer))
		}
	}
	s.readers = append(s.readers, r)
}

func sameQueue(a, b broker.Source) bool {
	if reflect.ValueOf(a).Comparable() && a == b {
		return true
	}
	x, knowsA := a.(broker.Distinct)
	y, knowsB := b.(broker.Distinct)
	return knowsA && knowsB && slices.ContainsFunc(x.QueueIDs(), func(id string) bool { return slices.Contains(y.QueueIDs(), id) })
}
