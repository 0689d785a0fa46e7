package turns

const (
	// lookEvery is after how many records a Lookout looks at the quiet partitions.
	lookEvery = 128
	// LookRecords is how many records such a fetch asks for. A partition that returns so many
	// at once is busy.
	LookRecords = 2
	// busyFetches is for how many fetches a partition stays busy without another record, for
	// each partition that is busy.
	busyFetches = 3
)

// A Lookout keeps the busy partitions of a share group from starving the quiet ones. The broker
// fills a fetch from one partition, so a message can wait for a whole fetch of every other.
// Queues can't help, because fetched records are locked. Instead, a fetch now and then leaves
// the busy partitions out. That is a look.
//
// P names a partition. The zero value is ready. It is not safe for concurrent use.
type Lookout[P comparable] struct {
	busy    map[P]int // the number of the last fetch with records of the partition
	fetches int
	records int // since the last look
}

// Look returns the partitions for the next fetch if that is a look, and nil otherwise.
func (l *Lookout[P]) Look(assigned map[P]string) map[P]string {
	if l.records < lookEvery {
		return nil
	}

	quiet := map[P]string{}
	for p, topic := range assigned {
		if _, busy := l.busy[p]; !busy {
			quiet[p] = topic
		}
	}
	if len(quiet) == 0 || len(quiet) == len(assigned) {
		return nil
	}
	return quiet
}

// Fetched notes how many records a fetch has returned from each partition.
func (l *Lookout[P]) Fetched(records map[P]int, look bool) {
	if l.busy == nil {
		l.busy = map[P]int{}
	}
	l.fetches++

	foundBusy := false
	for p, n := range records {
		l.records += n
		if n >= LookRecords {
			l.busy[p] = l.fetches
			foundBusy = true
		}
	}

	// A look that a busy partition has filled is repeated without that partition.
	if look && foundBusy {
		return
	}
	if look {
		l.records = 0
	}

	oldest := l.fetches - busyFetches*len(l.busy)
	for p, last := range l.busy {
		if last < oldest {
			delete(l.busy, p)
		}
	}
}
