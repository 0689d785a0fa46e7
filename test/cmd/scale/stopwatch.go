package main

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// A stopwatch measures many waits, each by an ID. It is safe for concurrent use.
type stopwatch struct {
	mu      sync.Mutex
	running map[string]time.Time
	ended   []time.Duration
}

// waits is the summary of a stopwatch.
type waits struct {
	Count   int
	P99     time.Duration
	AtLeast bool // a wait of P99 or more had not ended
}

func (w waits) String() string {
	if w.AtLeast {
		return fmt.Sprintf("over %.2f s", w.P99.Seconds())
	}
	return fmt.Sprintf("%.2f s", w.P99.Seconds())
}

func (s *stopwatch) start(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		s.running = map[string]time.Time{}
	}
	s.running[id] = time.Now()
}

// stop ignores an ID that is not running.
func (s *stopwatch) stop(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if began, ok := s.running[id]; ok {
		s.ended = append(s.ended, time.Since(began))
		delete(s.running, id)
	}
}

// read also counts the waits that have not ended. Otherwise a standstill would look fast.
func (s *stopwatch) read() waits {
	s.mu.Lock()
	defer s.mu.Unlock()

	var open []time.Duration
	for _, began := range s.running {
		open = append(open, time.Since(began))
	}
	all := slices.Concat(s.ended, open)
	if len(all) == 0 {
		return waits{}
	}

	slices.Sort(all)
	p99 := all[len(all)*99/100]
	return waits{Count: len(all), P99: p99, AtLeast: len(open) > 0 && slices.Max(open) >= p99}
}
