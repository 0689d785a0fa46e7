package duesearch

import (
	"sync"
)

// Searches has the search of each consumer that takes due messages from a store.
type Searches struct {
	mu         sync.Mutex
	byConsumer map[string]*Search
}

// Of returns a consumer's search, which may be new.
func (d *Searches) Of(consumer string) *Search {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.byConsumer == nil {
		d.byConsumer = map[string]*Search{}
	}
	if d.byConsumer[consumer] == nil {
		d.byConsumer[consumer] = newSearch()
	}
	return d.byConsumer[consumer]
}

// HasCompany reports whether this consumer and another one have searches. Only then is it
// worth waiting for the questions of others.
func (d *Searches) HasCompany(consumer string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.byConsumer) > 1 && d.byConsumer[consumer] != nil
}
