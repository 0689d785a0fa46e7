package worker

import (
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/worker/internal/failures"
)

// Stats has a Worker's counters since Run began, and its present state. The set
// of values never changes, so a metrics system gets a constant number of series.
type Stats struct {
	Received   int64 // deliveries
	Applied    int64 // messages that this worker applied
	Ignored    int64 // by the handler or yekbar.Config.Ignore; those with an ID also count as applied
	Ties       int64 // of the applied, those with the entity and version of another one: see yekbar.Tied
	Duplicates int64 // messages that had been applied, parked or set aside before
	Outdated   int64 // messages whose handler was skipped: see yekbar.Config.Entity
	Failed     int64 // failed attempts that will be repeated
	Parked     int64 // messages that were parked in the database until their next attempt
	SetAside   int64 // messages that were set aside as dead
	Acked      int64 // deliveries acknowledged
	GivenBack  int64 // deliveries given back to the broker
	Lost       int64 // deliveries whose lease was lost before they were settled, as when Kafka revokes their partition; the broker delivers them again
	Abandoned  int64 // deliveries that could not be settled because the broker didn't answer
	Stuck      int64 // handlers that did not return long after their context had ended
	Pauses     int64 // how often the consumer was paused, by an operator or by itself
	Pruned     int64 // claims deleted after their retention

	Processed   int64         // messages whose processing has ended
	ProcessTime time.Duration // total processing time of all batches

	Held     int // deliveries in this worker
	Waiting  int // of those, deliveries that wait for another one of their ordering key
	StuckNow int // handlers that are stuck
	Batch    int // the largest number of messages that the next transaction may take

	// PruneBehind is how long this worker has been deleting old claims without
	// finishing. It is 0 while pruning is idle, or another worker deletes them. The
	// longer it lasts, the more time is spent on deleting. If it never ends,
	// claims expire faster than the database deletes them, and the table grows.
	// Worker.Health reports that once every transaction of an hour has found as
	// many expired claims as it may delete. If a thirtieth of the retention is
	// longer than an hour, it waits for that long.
	PruneBehind time.Duration

	// Lag is the age of the last delivery: the time since the broker received
	// its message. Without HasLag it is unknown: no delivery has come yet, or the
	// broker doesn't say, as with MQTT.
	Lag    time.Duration
	HasLag bool

	// Reasons counts the consumer's parked and dead messages, by all workers,
	// for each Reason constant. It is at most 30 s old.
	Reasons map[string]int64

	// OldestParked is when the oldest parked message was stored, by the
	// database's clock; zero if none is parked. A timer counts from its due time, which
	// may be in the future. It is at most 30 s old.
	OldestParked time.Time

	// Estimated says that the consumer has more than 10,000 parked or more than
	// 10,000 dead messages. Reasons and OldestParked of that state then come from a
	// walk through all held messages, which reads 10,000 of them every 30 s. So the
	// counts follow late, and a message may be older than OldestParked until the
	// walk finds it. A reason for which this worker sets a message aside shows
	// within 30 s.
	Estimated bool

	// OpenLosses counts the ranges of messages that the broker has lost, until a person runs
	// yekbar consumers confirm --loss. A loss that another worker finds shows within five minutes.
	OpenLosses int

	// Running says that the checks of the start have passed, and that the worker has not stopped.
	// As for Worker.Ready, the wait for the workers of a former name counts as running.
	Running bool

	// Paused says why the consumer is paused, or is "". A pause shows within seconds.
	Paused PauseCause

	// SlowTenants counts the tenants whose messages hang: see yekbar.Config.Tenant.
	SlowTenants int
}

// Name returns the name of the worker's consumer.
func (w *Worker) Name() string { return w.consumer.Name() }

// Stats returns the counters. They are not read at the same moment.
func (w *Worker) Stats() Stats {
	c := &w.counters
	started := w.countsAsStarted()
	s := Stats{
		Received:    c.received.Load(),
		Applied:     c.applied.Load(),
		Ignored:     c.ignored.Load(),
		Ties:        c.ties.Load(),
		Duplicates:  c.duplicates.Load(),
		Outdated:    c.outdated.Load(),
		Failed:      c.failed.Load(),
		Parked:      c.parked.Load(),
		SetAside:    c.setAside.Load(),
		Acked:       c.acked.Load(),
		GivenBack:   c.givenBack.Load(),
		Lost:        c.lost.Load(),
		Abandoned:   c.abandoned.Load(),
		Stuck:       c.stuck.Load(),
		Pauses:      c.pauses.Load(),
		Pruned:      w.chores.pruning.Deleted(),
		Processed:   c.processed.Load(),
		ProcessTime: time.Duration(c.processTime.Load()),
		Held:        w.jobs.len(),
		Waiting:     w.queue.waitingBehind(),
		StuckNow:    int(c.stuckNow.Load()),
		Batch:       w.batchSize.Now(),
		PruneBehind: w.chores.pruning.Behind(),
		Lag:         time.Duration(w.chores.figures.deliveryAge.Load()),
		HasLag:      w.chores.figures.hasDeliveryAge.Load(),
		OpenLosses:  w.chores.lost.Count(),
		Running:     started && !w.stopped(),
		Paused:      w.pauseCause(),
		SlowTenants: len(w.tenants.Slow()),
		Reasons:     map[string]int64{},
	}

	// Every reason has an entry, even before the first count, so that the set never changes.
	held := w.chores.heldCount.Newest()
	for _, r := range reasons.Names() {
		s.Reasons[r] = 0
		if held != nil {
			s.Reasons[r] = held.Reasons[r]
		}
	}
	if held != nil {
		s.OldestParked = held.OldestParked
		s.Estimated = held.Estimated
	}
	return s
}

// counters has the numbers behind Stats, which explains each of them.
type counters struct {
	received    atomic.Int64
	applied     atomic.Int64
	ignored     atomic.Int64
	ties        atomic.Int64
	duplicates  atomic.Int64
	outdated    atomic.Int64
	failed      atomic.Int64
	parked      atomic.Int64
	setAside    atomic.Int64
	acked       atomic.Int64
	givenBack   atomic.Int64
	lost        atomic.Int64
	abandoned   atomic.Int64
	stuck       atomic.Int64
	stuckNow    atomic.Int64
	pauses      atomic.Int64
	processed   atomic.Int64
	processTime atomic.Int64 // in nanoseconds

	// Stats doesn't show these.
	unidentified failures.ByPlace      // the failures of deliveries without an ID
	equal        failures.ByPlace      // the messages without an ID and a place, by their content
	settleError  atomic.Pointer[error] // why a delivery was abandoned
}
