package push

import (
	"sync"
	"time"
)

// workerPatience is how long calls wait for a worker's first Receive without a warning.
const workerPatience = 30 * time.Second

// warnings lets a source log each mistake of its caller once.
type warnings struct{ age, attempt, worker sync.Once }

// warnOfGaps names the missing fields of an item that the configuration doesn't make up for.
func (s *Source) warnOfGaps(it *Item) {
	if it.Err != nil {
		return
	}
	if it.ReceivedAt.IsZero() && s.config.Redelivery == 0 {
		s.warnings.age.Do(func() {
			s.log.Warn("the age of messages is unknown, so one that comes again after yekbar.Config.Retention takes effect twice",
				"repair", "set push.Item.ReceivedAt, or push.Config.Redelivery")
		})
	}
	if it.Attempt < 1 && s.config.MaxAttempts > 0 {
		s.warnings.attempt.Do(func() {
			s.log.Warn("the worker can't see which messages near the broker's delivery limit, so the broker may drop them",
				"repair", "set push.Item.Attempt, or remove the limit")
		})
	}
}

// expectWorker warns if no worker begins to receive. The caller holds s.mu.
func (s *Source) expectWorker() {
	if s.started {
		return
	}
	s.warnings.worker.Do(func() {
		s.after(workerPatience, func() {
			if !s.started && !s.closed {
				s.log.Warn("messages have come, but no worker has begun to receive them",
					"repair", "give the source to a worker, and run it. If it runs, it is paused or its log says why it waits")
			}
		})
	})
}
