package membroker

import (
	"context"
	"strconv"

	"github.com/yekbar-go/yekbar/broker"
)

// Trim removes the oldest messages of a topic, as a broker's retention does, and keeps the newest
// ones. It stops at a message that is delivered and not settled. The next source that receives
// reports the unacknowledged ones to its worker as lost.
func (b *Broker) Trim(name string, keep int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.topic(name)
	for t.trimmed < len(t.all)-max(keep, 0) && t.all[t.trimmed].delivery == nil {
		t.trimmed++
	}
	b.wake()
}

// WatchLosses is for the worker: see broker.LossWatch.
func (s *source) WatchLosses(_ context.Context, w broker.LossWatch) error {
	s.losses.Watch(w)
	return nil
}

// Missing returns the ranges that Trim has removed, from these positions on.
func (s *source) Missing(ctx context.Context, from map[string]string) (missing []broker.Loss, err error) {
	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	for _, t := range s.topics {
		first, err := t.parsePosition(from[t.name])
		if err != nil {
			return nil, err
		}
		if from[t.name] != "" && first < t.trimmed {
			missing = append(missing, t.loss(first, t.trimmed))
		}
	}
	return missing, s.broker.reachable(ctx)
}

func (t *topic) loss(first, end int) broker.Loss {
	return broker.Loss{Partition: t.name, Log: t.suffix(), From: strconv.Itoa(first), To: strconv.Itoa(end), Cause: "the topic was trimmed"}
}

// skipTrimmed moves the subscription past trimmed messages, once their loss is stored.
func (s *source) skipTrimmed(ctx context.Context) error {
	var lost []*entry
	s.broker.mu.Lock()
	for _, t := range s.topics {
		t.skipDone()
		for first := t.done; first < t.trimmed; first++ {
			// Acknowledged messages can be in between.
			end := first
			for end < t.trimmed && t.all[end].state == waiting {
				end++
			}
			if end > first {
				s.losses.Add(t.loss(first, end))
				lost = append(lost, t.all[first:end]...)
			}
			first = end
		}
	}
	s.broker.mu.Unlock()

	if err := s.losses.Flush(ctx); err != nil || len(lost) == 0 {
		return err
	}

	s.broker.mu.Lock()
	defer s.broker.mu.Unlock()
	for _, e := range lost {
		if e.state == waiting {
			e.set(exhausted, nil)
		}
	}
	return nil
}
