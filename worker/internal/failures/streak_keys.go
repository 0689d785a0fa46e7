package failures

import (
	"maps"
	"slices"
	"time"
)

// With few ordering keys, only the first message of each key can fail, and a streak would never
// reach its limit. So the messages that wait behind the failed ones count too.

const (
	// leastKeys is how many ordering keys must fail in a row for that. One or two bad messages with
	// long lines behind them say nothing about the handler.
	leastKeys = 3

	// longestCountPause is the longest time between two counts of the waiting messages.
	longestCountPause = time.Minute
)

// AddKey notes that a message of the streak blocks its ordering key. Call it after Add, and only for
// the message's first failure. Otherwise the retries of a few bad messages, on a quiet day, would
// look like a broken release.
func (s *Streak) AddKey(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// Without failed messages, a success has ended the streak since Add.
	c := &s.current
	if len(c.failed) == 0 || len(c.keys) >= s.limit {
		return
	}

	if c.keys == nil {
		c.keys = map[string]bool{}
	}
	c.keys[key] = true
	c.keysAt = time.Now()
}

// KeysToCount returns the keys whose waiting messages the worker should count now, or nil. The counts
// become rarer while no further key fails, because a streak can last for days in an idle consumer.
func (s *Streak) KeysToCount() []string {
	s.mu.Lock()
	defer s.mu.Unlock()

	c := &s.current
	if len(c.keys) < leastKeys || !c.reachedLimitAt.IsZero() || c.paused {
		return nil
	}
	if pause := min(time.Since(c.keysAt)/4, longestCountPause); time.Since(c.countedAt) < pause {
		return nil
	}

	c.countedAt = time.Now()
	return slices.Sorted(maps.Keys(c.keys))
}

// CountWaiting notes how many messages wait behind the keys that KeysToCount has returned.
func (s *Streak) CountWaiting(waiting int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	c := &s.current
	isSameStreak := !c.countedAt.IsZero()
	reachesLimit := c.reachedLimitAt.IsZero() && len(c.failed)+waiting >= s.limit
	if isSameStreak && reachesLimit {
		c.waiting = waiting
		c.reachedLimitAt = time.Now()
	}
}

// Limit returns how many messages begin a self-pause.
func (s *Streak) Limit() int { return s.limit }
