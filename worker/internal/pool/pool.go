// Package pool divides the connections of a database pool among the workers of a process.
//
// A pool serves its callers in the order of their arrival. Thirty consumers have 480 handlers, so
// a request or the relay would wait behind hundreds of them. And the handlers of one consumer
// that wait for a locked row would soon hold every connection.
//
// So a handler first takes a turn here, which is the right to use one connection. Everything else
// needs no turn, and therefore gets the next free connection. rule.go says who may have a turn.
// While the other workers are idle, one may borrow their connections; see loan.go.
//
// A worker calls [Join] when it starts to run. Its attempts call [Line.Take] and [Turn.End].
package pool

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// Enough is the number of connections that suits a service with any number of consumers.
const Enough = 20

// pools has the pools of running workers, by the driver's pool. Several stores may use the same one.
var pools = struct {
	sync.Mutex
	byDriver map[any]*pool
}{byDriver: map[any]*pool{}}

// A pool has the turns and the lines of all workers that use one database pool.
type pool struct {
	store storage.Backend

	mu       sync.Mutex // also guards the lines
	load     load
	lines    []*Line
	waiting  int    // handlers, in all lines
	turns    uint64 // how many were given so far
	reported bool   // by TooSmall
}

// A Share is one worker's part of a pool. The zero value limits nothing.
type Share struct {
	// Usual is for most attempts.
	Usual *Line
	// SlowTenants is for attempts that will probably hang. It always counts as stuck, and so
	// takes nothing from the worker's other messages.
	SlowTenants *Line

	pool     *pool
	handlers int
}

// Join adds a worker with so many handlers to the pool of a store. The caller must call Leave.
func Join(store storage.Backend, handlers int, hasTenants bool) Share {
	driver, _ := store.Pool()

	pools.Lock()
	defer pools.Unlock()
	p := pools.byDriver[driver]
	if p == nil {
		p = &pool{store: store}
		pools.byDriver[driver] = p
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	s := Share{
		Usual:       &Line{pool: p, hasTenants: hasTenants},
		SlowTenants: &Line{pool: p, pace: stuck, staysStuck: true},
		pool:        p,
		handlers:    handlers,
	}
	p.lines = append(p.lines, s.Usual, s.SlowTenants)
	p.load.workers++
	p.load.handlers += handlers
	return s
}

// LeaveLastConnection keeps the handlers of all workers from filling the pool, until this worker
// leaves. It can then store messages, even if no handler ever returns.
func (s Share) LeaveLastConnection() {
	if s.pool == nil {
		return
	}
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.Usual.leavesLast = true
}

// Leave gives the worker's part to the others.
func (s Share) Leave() {
	p := s.pool
	if p == nil {
		return
	}

	pools.Lock()
	defer pools.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()

	p.lines = slices.DeleteFunc(p.lines, func(l *Line) bool { return l == s.Usual || l == s.SlowTenants })
	p.load.workers--
	p.load.handlers -= s.handlers
	p.serve()

	if p.load.workers == 0 {
		driver, _ := p.store.Pool()
		delete(pools.byDriver, driver)
	}
}

// Connections returns the size of the pool, or 0 if it has no limit.
func (s Share) Connections() (n int) {
	if s.pool != nil {
		_, n = s.pool.store.Pool()
	}
	return n
}

// TooSmall reports whether several workers have two connections each, or fewer. It says so only
// once for a pool.
func (s Share) TooSmall() bool {
	size := s.Connections()
	if size == 0 {
		return false
	}

	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()

	fewForEach := p.load.workers > 1 && size <= 2*p.load.workers
	small := fewForEach && size < min(Enough, p.load.handlers)
	if !small || p.reported {
		return false
	}
	p.reported = true
	return true
}

// The following methods need p.mu.

// presentLoad completes p.load. The user may resize a *sql.DB at any time.
func (p *pool) presentLoad() load {
	now := p.load
	_, now.size = p.store.Pool()

	at := time.Now()
	for _, l := range p.lines {
		now.leavesLast = now.leavesLast || l.leavesLast
		if l.hasWork(at) {
			now.working++
		}
		if l.pace >= slow {
			now.heldSlowly += l.held
		}
	}
	return now
}

// serve gives turns to waiting handlers, for as long as the rule allows.
func (p *pool) serve() {
	for p.waiting > 0 {
		l := p.next()
		if l == nil {
			return
		}
		close(l.waiting[0])
		l.stopWaiting(0)
		l.grant()
	}
}

// next returns the line that gets the next turn, or nil. The line that holds the fewest turns comes
// first. Among equal lines, it is the line whose last turn was granted longest ago.
func (p *pool) next() (best *Line) {
	now := p.presentLoad()
	for _, l := range p.lines {
		if len(l.waiting) == 0 || !now.allows(l.demand()) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(l.held, best.held), cmp.Compare(l.lastTurn, best.lastTurn)) < 0 {
			best = l
		}
	}
	return best
}
