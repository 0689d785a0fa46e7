package stack

import "sync"

// Seen has the places whose stack was logged. A program has only so many places, so it needs
// no limit. Its zero value is ready for concurrent use.
type Seen struct{ places sync.Map }

// First reports whether it is asked about this place for the first time.
func (s *Seen) First(place string) bool {
	_, seen := s.places.LoadOrStore(place, true)
	return !seen
}
