package outbox

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A destination is a publisher and the rows that wait for it in memory. Each destination has its
// own room in memory, so that a slow or unavailable destination holds up no other.
type destination struct {
	publisher broker.Publisher // nil: no publisher takes these topics
	name      string
	batch     int // how many messages a call of Publish may get at the moment
	calls     int // how many calls of Publish are running

	// A publisher that connects after the start; see admitLate.
	late         abilities.Opening // nil: it has been open from the start
	lateAdmitted atomic.Bool

	// The scan has dealt with all of the destination's rows up to the cursor, and reads on from
	// there. See placement.
	cursor    int64
	advancing bool // the page that is being placed moves the cursor on

	// The rows that wait in memory.
	sequences  map[string]*sequence // by ordering key
	ready      []*sequence          // sequences that can be published now
	fetchQueue []*sequence          // sequences that need a key fetch
	keyless    []*entry             // complete entries without an ordering key
	capacity   int                  // how many rows may wait
	rows       int                  // how many rows wait
	bytes      int                  // the size of the waiting rows

	// Outages.
	topics      map[string]*topic // only topics that had an outage, by name
	unavailable int               // how many topics are unavailable
	reported    time.Time         // when the outage was logged; zero: there is none
	causes      warning.Causes    // the causes of the outage that were logged
	probing     bool              // a probe is running
	backlog     *backlogWatch     // nil unless the relay has stood aside in this outage
	trials      trials            // of messages that may cause outages
}

const (
	// batchesInMemory is how many batches may wait in memory for each call of Publish that
	// RelayConfig.InFlight allows.
	batchesInMemory = 2

	// bytesInMemory is how many bytes of rows may wait for a destination.
	bytesInMemory = 64 << 20

	// sequencesInMemory is how many ordering keys a destination may have in memory. Keys pile up
	// only if their topic is unavailable. At this limit the destination's other topics wait, too.
	sequencesInMemory = 100_000

	// sequenceShare limits one ordering key to a sixteenth of a destination's capacity.
	sequenceShare = 16
)

func newDestination(p broker.Publisher, name string, c RelayConfig) *destination {
	return &destination{
		late:      abilities.OfPublisher(p).Opening,
		publisher: p,
		name:      name,
		batch:     min(c.Batch, firstBatch),
		sequences: map[string]*sequence{},
		capacity:  batchesInMemory * c.InFlight * c.Batch,
		topics:    map[string]*topic{},
		trials:    trials{suspects: map[int64]*suspect{}},
	}
}

// addDestinations makes the destinations of the routes, and of all other topics.
func (r *Relay) addDestinations(fallback broker.Publisher) {
	for _, route := range r.config.Routes {
		r.routes = append(r.routes, r.findOrAddDestination(route.To, route.Pattern))
	}

	if fallback == nil {
		// Rows that match no route need a destination too, so that they are read and declared dead.
		r.fallback = newDestination(nil, "", r.config)
		r.destinations = append(r.destinations, r.fallback)
	} else {
		r.fallback = r.findOrAddDestination(fallback, "*")
	}
}

// findOrAddDestination returns the destination of a publisher. Routes to the same publisher
// share a destination.
func (r *Relay) findOrAddDestination(p broker.Publisher, name string) *destination {
	for _, d := range r.destinations {
		if samePublisher(d.publisher, p) {
			return d
		}
	}

	d := newDestination(p, name, r.config)
	r.destinations = append(r.destinations, d)
	return d
}

// samePublisher reports whether a and b are one publisher. Publishers that == can't
// compare are all different.
func samePublisher(a, b broker.Publisher) bool {
	return reflect.ValueOf(a).Comparable() && reflect.ValueOf(b).Comparable() && a == b
}

// destination returns where a topic goes.
func (r *Relay) destination(topic string) *destination {
	for i, route := range r.config.Routes {
		if route.matches(topic) {
			return r.routes[i]
		}
	}
	return r.fallback
}

// keepsOrder reports whether one call of Publish may get several messages of a key. The answer
// is not cached, because a publisher that connects later learns it only then.
func (d *destination) keepsOrder() bool {
	k := abilities.OfPublisher(d.publisher).KeepingOrder
	return k != nil && k.KeepsOrder()
}

// full reports whether no more rows may come into memory.
func (d *destination) full() bool {
	return d.rows >= d.capacity || d.bytes >= bytesInMemory || len(d.sequences) >= sequencesInMemory
}

// hasRoom reports whether so much room is free that a fetch is worthwhile.
func (d *destination) hasRoom() bool {
	return d.rows <= d.capacity/2 && d.bytes <= bytesInMemory/2 && len(d.sequences) <= sequencesInMemory*9/10
}

// rowsPerKey is how many rows of one sequence may wait in memory.
func (d *destination) rowsPerKey() int { return max(d.capacity/sequenceShare, 1) }

// rewind lets the scan read the rows from the position on again.
func (d *destination) rewind(position int64) { d.cursor = min(d.cursor, position-1) }
