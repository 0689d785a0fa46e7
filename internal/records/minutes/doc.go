// Package minutes keeps the totals of a worker, a relay or an HTTP handler for each minute,
// and writes them to a storage.Backend.
//
// Messages cost it nothing but the owner's own counters. A Writer reads these every 15 s
// and at the end of each minute. It keeps each reading, a sample, until the database has
// told its time. Then it adds the sample to the rows of its minute and of its ten minutes.
// A row stays in memory until it is written, so an outage loses no counts.
//
// The writers of a process write on a common beat. The SQL stores join their calls.
package minutes

import "time"

// The kinds of a writer's owner.
const (
	Worker = "worker"
	HTTP   = "http"
	Relay  = "relay"
)

// The states that a row can have.
const (
	Running    = "running"
	Paused     = "paused"
	SelfPaused = "self-paused"
	Unhealthy  = "unhealthy"
	Stopped    = "stopped"
	// OnDemand is Running for an owner that writes only after it had work. Its silence
	// means nothing.
	OnDemand = "on-demand"
)

const (
	// Every is the time between two writes.
	Every = 15 * time.Second
	// Keep is how long rows stay in the database.
	Keep = 48 * time.Hour
	// Narrow and Wide are the widths of rows.
	Narrow, Wide = time.Minute, 10 * time.Minute
)
