package kafkabroker

import (
	"context"
	"slices"
	"time"
)

// logStartsEvery is the pause between two looks at the first offsets of the partitions.
const logStartsEvery = 10 * time.Second

// watchLogStarts finds losses until the source is closed. A fetch shows a loss only with the next
// record, and none may come if the whole partition was removed.
func (s *Source) watchLogStarts() {
	tick := time.NewTicker(logStartsEvery)
	defer tick.Stop()

	var before []Loss
	for {
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}

		// A gap must show twice, because the answer of a fetch may be on its way.
		now := s.gapsAhead()
		for _, l := range now {
			if slices.Contains(before, l) {
				s.noteLoss(l)
			}
		}
		before = now
		_ = s.losses.Flush(s.ctx) // it fails only after Close
	}
}

// gapsAhead returns the offsets that are neither fetched nor in the log.
func (s *Source) gapsAhead() (gaps []Loss) {
	ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
	defer cancel()
	starts, err := s.admin.ListStartOffsets(ctx, s.config.Topics...)
	if err != nil { // Receive reports it
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.client == nil || s.client.BufferedFetchRecords() > 0 { // those records may fill a gap
		return nil
	}
	for at, p := range s.assigned {
		next := max(p.next, p.fetchedTo)
		start := starts[at.topic][at.partition].Offset
		isFetching := p.state == owned && p.next >= 0
		if isFetching && next < start {
			gaps = append(gaps, Loss{at.topic, at.partition, next, start})
		}
	}
	return gaps
}
