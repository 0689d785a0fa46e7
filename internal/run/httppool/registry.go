package httppool

import (
	"cmp"
	"net/http"
	"sync"
	"time"
)

const (
	// forgetAfter is how long an unused route is remembered. It then begins again with its base
	// transport.
	forgetAfter = 2 * time.Minute

	// forgetSilenceAfter takes the place of forgetAfter if the base transport may still have a silent
	// connection. By then the kernel has given that connection up.
	forgetSilenceAfter = 20 * time.Minute
)

// A route is the way through one transport to one server.
type route struct {
	base         *http.Transport
	scheme, host string
}

// A registry has the pool that gets the new requests of each route.
type registry struct {
	mu      sync.Mutex
	current map[route]*pool
	sweptAt time.Time
}

// pools belongs to the process, because callers may make a new client for each request.
var pools = registry{current: map[route]*pool{}}

// begin chooses the pool of a new request. The caller must end the request.
func (r *registry) begin(to route) *request {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sweep()

	p := r.current[to]
	switch {
	case p == nil:
		p = &pool{base: to.base, transport: to.base}

	case p.mayBeSilent():
		p.retire()
		p = &pool{base: to.base, transport: Clone(to.base)}

		// The owner of the base transport can't close the connections of a copy.
		p.transport.IdleConnTimeout = cmp.Or(p.transport.IdleConnTimeout, forgetAfter)
	}
	r.current[to] = p
	return p.begin()
}

// sweep forgets the unused routes from time to time. It needs r.mu.
func (r *registry) sweep() {
	if time.Since(r.sweptAt).Abs() < forgetAfter {
		return
	}
	r.sweptAt = time.Now()

	for to, p := range r.current {
		keep := forgetAfter
		if p.isCopy() || p.mayBeSilent() {
			keep = forgetSilenceAfter
		}
		if p.unusedFor() >= keep {
			delete(r.current, to) // IdleConnTimeout closes its connections
		}
	}
}

// copiesOf returns the copies of base that get new requests.
func (r *registry) copiesOf(base *http.Transport) (copies []*http.Transport) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, p := range r.current {
		if p.base == base && p.isCopy() {
			copies = append(copies, p.transport)
		}
	}
	return copies
}
