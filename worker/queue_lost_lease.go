package worker

import (
	"bytes"
	"slices"
)

// arriving says that received jobs are not added yet, until done is called. If a job goes
// back to the broker meanwhile, or loses its lease, those of its key follow it, as they would
// in its line.
func (q *queue) arriving() (done func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.givenBack = map[string]bool{}
	for _, line := range q.lines { // the keys of the new jobs are not known yet
		outdateIfLost(line)
	}
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.givenBack = nil
	}
}

// outdateIfLost marks a line that has lost all its leases before new jobs arrive; see mayGoOnWithout.
func outdateIfLost(line []*job) {
	if !slices.ContainsFunc(line, func(j *job) bool { return !j.lost() }) {
		for _, lost := range line {
			lost.outdated = true
		}
	}
}

// mayGoOnWithout reports whether the followers of j may stay, although j returns to the
// broker. That is so in two cases, after its lease is lost:
//
//   - The whole line was lost before they came. They have the broker's new order.
//   - The broker has delivered j again. The new copy takes its place in the line.
func mayGoOnWithout(j *job, followers []*job) bool {
	if j.next != drop || j.outdated {
		return j.outdated
	}
	for i, f := range followers {
		if f.message != nil && j.message != nil && f.message.ID == j.message.ID && f.message.Source == j.message.Source && f.message.Topic == j.message.Topic && bytes.Equal(f.message.Payload, j.message.Payload) {
			copy(followers[1:], followers[:i])
			followers[0] = f
			return true
		}
	}
	return false
}
