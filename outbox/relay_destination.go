package outbox

import (
	"reflect"
	"time"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A destination is a publisher and the rows that wait for it in memory. Each
// destination has its own room there, so that a slow or unavailable one holds
// up no other.
type destination struct {
	publisher broker.Publisher // nil: no publisher takes these topics
	name      string
	capacity  int // rows that may wait in memory
	batch     int // messages of one Publish at the moment

	// The scan has dealt with all of the destination's rows up to the cursor, and
	// reads on from there. See loop.
	cursor    int64
	advancing bool // the page that is being placed moves the cursor on

	sequences  map[string]*sequence // by ordering key
	ready      []*sequence          // those that can be published now
	keyless    []*entry             // messages without an ordering key
	fetchQueue []*sequence          // those that need a fetch of their key
	rows       int                  // that wait in memory
	bytes      int                  // of those rows
	calls      int                  // of Publish that are running

	topics      map[string]*topic // those that had an outage
	unavailable int               // how many of them are unavailable
	reported    time.Time         // when the outage was logged; zero: there is none
	causes      warning.Causes    // of that outage
	probing     bool
}

const (
	// batchesInMemory is how many batches may wait in memory for each call of
	// Publish that RelayConfig.InFlight allows.
	batchesInMemory = 2
	// bytesInMemory is how many bytes of rows may wait for a destination.
	bytesInMemory = 64 << 20
	// sequencesInMemory is how many ordering keys a destination may have in memory.
	// Many come together only if their topic is unavailable. With so many the
	// destination's other topics wait, too.
	sequencesInMemory = 100_000
	// sequenceShare is the part of a destination's room that one ordering key may
	// have: one in so many.
	sequenceShare = 16
)

func newDestination(p broker.Publisher, name string, c RelayConfig) *destination {
	return &destination{
		publisher: p, name: name,
		capacity: batchesInMemory * c.InFlight * c.Batch, batch: min(c.Batch, firstBatch),
		sequences: map[string]*sequence{}, topics: map[string]*topic{},
	}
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

// keepsOrder asks the publisher each time, because one that connects later learns it only then.
func (d *destination) keepsOrder() bool {
	k, ok := d.publisher.(broker.KeepingOrder)
	return ok && k.KeepsOrder()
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
