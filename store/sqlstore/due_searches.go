package sqlstore

import (
	"sync"

	"github.com/yekbar-go/yekbar/internal/records/headstart"
)

// dueSearches has the search of each consumer that takes due messages from a store.
type dueSearches struct {
	mu         sync.Mutex
	byConsumer map[string]*dueSearch
}

// of returns a consumer's search, which may be new.
func (d *dueSearches) of(consumer string) *dueSearch {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.byConsumer == nil {
		d.byConsumer = map[string]*dueSearch{}
	}
	if d.byConsumer[consumer] == nil {
		d.byConsumer[consumer] = newDueSearch()
	}
	return d.byConsumer[consumer]
}

// hasCompany reports whether this consumer and another one have searches. Only then is it
// worth waiting for the questions of others.
func (d *dueSearches) hasCompany(consumer string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.byConsumer) > 1 && d.byConsumer[consumer] != nil
}

var _ headstart.Store = (*Store)(nil)

// ExpectHeadStarts is for Yekbar's effects. It tells TakeDue that new messages of the consumer
// may be due in the past, because their tenants are quiet.
func (s *Store) ExpectHeadStarts(consumer string) {
	s.searches.of(consumer).hasHeadStarts.Store(true)
}
