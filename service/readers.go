package service

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
)

// A reader is a consumer with its source.
type reader struct {
	consumer string
	source   broker.Source
}

// addReader refuses two readers of one queue. Workers find two consumers too, but only in one
// database. They take a consumer that is added twice for two replicas.
func (s *Service[Tx]) addReader(r reader) {
	s.Check(s.checkReader(r, s.readers))
	s.readers = append(s.readers, r)
}

// checkLateReaders repeats that for a source that has opened late, and only now knows its queues.
func (s *Service[Tx]) checkLateReaders(source broker.Source) error {
	var errs []error
	others := slices.DeleteFunc(slices.Clone(s.readers), func(r reader) bool { return r.source == source })
	for _, r := range s.readers {
		if r.source == source {
			errs = append(errs, s.checkReader(r, others))
		}
	}
	return errors.Join(errs...)
}

func (s *Service[Tx]) checkReader(r reader, others []reader) error {
	for _, other := range others {
		switch {
		case !sameQueue(other.source, r.source):
		case other.consumer == r.consumer:
			return fmt.Errorf("yekbar/service: the consumer %q is added twice with one subscription, and each of its handlers would get only a part of the messages: add it once. Join its handlers with yekbar.ByType, or raise worker.Config.Concurrency",
				r.consumer)
		default:
			return fmt.Errorf("yekbar/service: the consumers %q and %q read the same source or subscription, and each would get only a part of the messages: open a source for each, with a durable, group or queue of its own. Or join the handlers with yekbar.ByType",
				other.consumer, r.consumer)
		}
	}
	return nil
}

func sameQueue(a, b broker.Source) bool {
	if reflect.ValueOf(a).Comparable() && a == b {
		return true
	}
	x := abilities.OfSource(a).Distinct
	y := abilities.OfSource(b).Distinct
	return x != nil && y != nil && slices.ContainsFunc(x.QueueIDs(), func(id string) bool { return slices.Contains(y.QueueIDs(), id) })
}
