package httppool

import (
	"net/http"
	"sync"
	"time"
)

const (
	// patience is how long a pool gets new requests while its server owes an answer and gives none.
	patience = time.Second

	// longestRest is how long an idle connection of http.DefaultTransport is trusted. Nothing shows
	// that an idle connection has gone silent. Other transports keep their own IdleConnTimeout.
	longestRest = 10 * time.Second

	// closeAfter gives net/http the time to clear a cancelled request away. Until then, its
	// connection doesn't count as idle.
	closeAfter = time.Second
)

// A pool stands for the connections of one transport to one server.
type pool struct {
	base      *http.Transport
	transport *http.Transport // base, or a copy of it

	mu         sync.Mutex
	open       int       // requests that have not ended
	waiting    int       // those of them that have a connection, and no answer yet
	owedSince  time.Time // since when an answer is owed and none has come; zero if none is owed
	answeredAt time.Time // the last time
	endedAt    time.Time // when the last request ended
	swallowed  bool      // a request has waited for long, and never got its answer
	retired    bool      // the pool gets no more requests
}

func (p *pool) isCopy() bool { return p.transport != p.base }

// mayBeSilent reports whether new requests should avoid the pool.
func (p *pool) mayBeSilent() bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	overdue := !p.owedSince.IsZero() && time.Since(p.owedSince) >= patience
	rested := !p.answeredAt.IsZero() && time.Since(p.answeredAt) >= longestRest
	return p.swallowed || overdue || (rested && p.base == http.DefaultTransport)
}

func (p *pool) unusedFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.open > 0 {
		return 0
	}
	return time.Since(p.endedAt)
}

// retire closes the connections of a copy once its requests have ended.
func (p *pool) retire() {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.retired = true
	p.closeIfDrained()
}

// closeIfDrained needs p.mu.
func (p *pool) closeIfDrained() {
	drained := p.retired && p.open == 0
	if drained && p.isCopy() {
		time.AfterFunc(closeAfter, p.transport.CloseIdleConnections)
	}
}

func (p *pool) begin() *request {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.open++
	return &request{pool: p}
}

// A request tells its pool how far it has come.
type request struct {
	pool        *pool
	connectedAt time.Time // zero until it has a connection; guarded by pool.mu
}

// connected notes that the request has a connection. From now on, the server owes an answer.
func (r *request) connected() {
	p := r.pool
	p.mu.Lock()
	defer p.mu.Unlock()

	if !r.connectedAt.IsZero() {
		return // net/http tries another connection
	}
	r.connectedAt = time.Now()
	p.waiting++
	if p.owedSince.IsZero() {
		p.owedSince = r.connectedAt
	}
}

// stopWaiting notes that the request has got the head of its answer, or has failed.
func (r *request) stopWaiting(answered bool) {
	p := r.pool
	p.mu.Lock()
	defer p.mu.Unlock()

	if r.connectedAt.IsZero() {
		return // it says nothing about the pool's connections
	}
	p.waiting--

	// After a failure, the answer stays owed. A long wait in vain even outweighs later answers,
	// because these may come over other connections of the pool.
	if !answered {
		if time.Since(r.connectedAt) >= patience {
			p.swallowed = true
		}
		return
	}

	p.answeredAt = time.Now()
	p.owedSince = time.Time{}
	if p.waiting > 0 {
		p.owedSince = p.answeredAt
	}
}

// end notes that the request needs its connection no longer.
func (r *request) end() {
	p := r.pool
	p.mu.Lock()
	defer p.mu.Unlock()

	p.open--
	p.endedAt = time.Now()
	p.closeIfDrained()
}
