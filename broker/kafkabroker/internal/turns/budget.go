package turns

import "sync/atomic"

// These limits are for a whole process, after decompression. Go's garbage collector doubles
// them. With a worker's own deliveries, they must fit a container of 256 MiB.
const (
	// queueBytes is divided among the partitions that are behind.
	queueBytes = 48 << 20
	// spareBytes comes on top, for queues that were filled when their share was larger.
	spareBytes = 8 << 20
	// fetchBytes is the intended size of the fetches that the client library holds.
	fetchBytes = 8 << 20
)

// A Budget divides memory among the sources of a process. The zero value is ready, and safe
// for concurrent use.
type Budget struct {
	queued     atomic.Int64 // bytes
	partitions atomic.Int64 // those that are behind
	sources    atomic.Int64 // those with such a partition
}

// share returns how many bytes one queue may hold.
func (b *Budget) share() int {
	// A single partition leaves room for the next ones.
	equal := queueBytes / max(3, b.partitions.Load())

	// A stuck partition keeps what it got when it had fewer neighbours. Later partitions then
	// get less, but enough to go on.
	free := queueBytes + spareBytes - b.queued.Load()
	return int(min(equal, max(free, equal/4)))
}

// fetchShare returns the part of fetchBytes that one source gets.
func (b *Budget) fetchShare() int {
	return int(fetchBytes / max(1, b.sources.Load()))
}
