// Package turns decides which partition delivers next, and how much is fetched ahead. It does
// no I/O.
//
// Each partition has a [Queue] of records that are fetched and not delivered. A [Scheduler]
// lets the queues of one source take turns. A partition is behind if it has records in its
// queue or at the broker. All partitions of a process that are behind get an equal share of
// one [Budget] of memory. A partition whose share is full is paused, so that fetches go on for
// the others.
//
// Kafka limits a fetch in compressed bytes. A [Meter] turns the limits on memory into those,
// and says when a fetch has become too large all the same.
package turns

// A Partition names a partition of a topic.
type Partition struct {
	Topic  string
	Number int32
}

// RecordOverhead is about how many bytes of memory an empty record takes.
const RecordOverhead = 250
