package outbox

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// Health doesn't report failures that end within these times. Short failures are normal: a
// conflict on a cluster, or a new connection.
const (
	databasePatience    = 5 * time.Second
	destinationPatience = 3 * time.Second
)

// Health returns nil if the relay is healthy. Otherwise it returns one error for each
// kind of problem, joined by [errors.Join]:
//
//   - One kind of call to the database has failed or waited for 5 s.
//   - A destination has been unavailable for 3 s, and messages wait for it. Only these
//     errors are [broker.ErrOutage]. Transactions can still add messages.
//   - A call of Publish is blocked: it still runs 5 s after its time limit, RelayConfig.Lease.
//   - Rows of the table outbox_lanes were deleted, so no relay publishes the messages of these lanes.
//   - A person has given the outbox other destinations, so this relay publishes nothing.
//
// A relay without messages doesn't know whether its destinations are available, and is
// healthy. So is one that is paused or doesn't run. Refused and dead messages are no
// problems of the relay. Health asks no server, so it may be called often.
func (r *Relay) Health() error {
	var errs []error
	for _, p := range r.health.problems(time.Now()) {
		summary := fmt.Sprintf("yekbar/outbox: relay %s: %s", r.config.Name, p.summary)
		errs = append(errs, mark.WithSummary(summary, fmt.Errorf("%s: %w", summary, plain.Error(p.cause))))
	}
	return errors.Join(errs...)
}

// Prepared returns a channel that is closed when Run has compared the relay's destinations with
// those in the database, and has not been refused. Before that, a nil from Health says nothing
// about the database.
func (r *Relay) Prepared() <-chan struct{} { return r.prepared }

// A problem is a reason why the relay is unhealthy.
type problem struct {
	summary string // it is stored in the database and shown by probes, so it has no names or addresses
	cause   error
}

// health has the concerns of a relay. It is safe for concurrent use.
type health struct {
	process atomic.Pointer[standstill.Watch] // set by Run

	mu       sync.Mutex
	concerns map[any]concern // by databaseCall, by *topic, by the first *entry of a call of Publish, or by a summary
}

// A concern is a running call or a failure. It becomes a problem unless it ends in time. So a
// call that never returns is reported, too.
type concern struct {
	problem
	from time.Time // when it becomes a problem
}

// standstill knows whether the process has stood still.
func (h *health) standstill() *standstill.Watch { return h.process.Load() }

// expect begins a concern that must end within the given time. If the subject has a concern
// already, the older concern stays.
func (h *health) expect(subject any, within time.Duration, p problem) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.concerns == nil {
		h.concerns = map[any]concern{}
	}
	if _, ok := h.concerns[subject]; !ok {
		h.concerns[subject] = concern{p, time.Now().Add(within)}
	}
}

// explain replaces the cause of the subject's concern.
func (h *health) explain(subject any, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c, ok := h.concerns[subject]; ok {
		c.cause = cause
		h.concerns[subject] = c
	}
}

func (h *health) end(subject any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.concerns, subject)
}

func (h *health) endAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.concerns)
}

// problems returns the oldest problem of each summary, because an outage may hit
// thousands of topics.
func (h *health) problems(now time.Time) (found []problem) {
	h.mu.Lock()
	defer h.mu.Unlock()

	oldest := map[string]concern{}
	for _, c := range h.concerns {
		if now.Before(c.from) || h.standstill().Explains(c.from) {
			continue
		}
		if o, ok := oldest[c.summary]; !ok || c.from.Before(o.from) {
			oldest[c.summary] = c
		}
	}

	for _, summary := range slices.Sorted(maps.Keys(oldest)) {
		found = append(found, oldest[summary].problem)
	}
	return found
}

// asking is called before a call of the database.
func (h *health) asking(call databaseCall) {
	cause := fmt.Errorf("%s: no answer; check the server, its locks, and the pool's free connections", call)
	h.expect(call, databasePatience, problem{"calls of the database fail", cause})
}

var errBlocked = errors.New("it goes on after its context has ended; restart the process, and check the publisher and the Observer")

// publishing is called before a call of Publish with this time limit.
func (h *health) publishing(first *entry, limit time.Duration) {
	const toReturn = 5 * time.Second
	h.expect(first, limit+toReturn, problem{"a call of Publish is blocked", errBlocked})
}

// noteOutage tells Health about a call that got no answer for a topic. Only such a call can make
// the outage a problem. Time alone can't, because the destination may have asked for the pause.
func (l *loop) noteOutage(d *destination, name string, t *topic, began time.Time, err error) {
	if t.silentSince.IsZero() {
		t.silentSince = began
	}
	if time.Since(t.silentSince) < destinationPatience {
		return
	}

	if !errors.Is(err, broker.ErrOutage) {
		err = fmt.Errorf("%w: %w", broker.ErrOutage, err)
	}
	err = fmt.Errorf("route %q, topic %q: %w", d.name, name, err)
	l.health.expect(t, 0, problem{"a destination is unavailable", err})
	l.health.explain(t, err)
}

// endOutage is called when a topic has got an answer, or no message waits for it.
func (l *loop) endOutage(t *topic) {
	t.silentSince = time.Time{}
	l.health.end(t)
}
