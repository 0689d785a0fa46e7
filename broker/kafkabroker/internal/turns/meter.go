package turns

import "sync"

const (
	// batchHeader is the size of a batch without its records.
	batchHeader = 61
	// largestStep is the most memory that a fetch should have for one partition. Very quick
	// handlers then keep up with the fetches, and their partition is rarely paused.
	largestStep = 1 << 20
)

// Limits are the largest sizes of a fetch from one broker, in compressed bytes.
type Limits struct{ Total, Partition int }

// FirstLimits returns the limits for records whose compression is unknown.
func FirstLimits() Limits { return Limits{Total: 256 << 10, Partition: 64 << 10} }

// A Batch describes records that a producer has compressed together.
type Batch struct {
	Broker       int32
	Partition    Partition
	Records      int
	Compressed   int // bytes
	Decompressed int // bytes
}

// A Meter measures the fetches of one source. It is safe for concurrent use.
type Meter struct {
	budget *Budget

	mu        sync.Mutex
	brokers   map[int32]bool // those that have sent records
	recent    sample         // the batches since the last call of Limits
	batchSize int

	batches  int64               // how many were read
	lastRead map[Partition]int64 // the number of each partition's last batch

	// These count the memory of batches that the client library holds.
	held     map[Partition]int
	heldSum  int
	unparsed int // between Decompressed and Read, when the partition is not known yet
	refused  bool
}

// A sample sums up the sizes of batches.
type sample struct {
	batches, memory, compressed int
	largest                     int // compressed
}

// NewMeter returns a meter that has seen no batch.
func NewMeter(b *Budget) *Meter {
	return &Meter{budget: b, brokers: map[int32]bool{}, lastRead: map[Partition]int64{}, held: map[Partition]int{}}
}

// Admit reports whether one more batch may be decompressed. The limits of a fetch follow from
// earlier batches, so they are far too high when producers begin to compress better.
func (m *Meter) Admit() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.heldSum+m.unparsed >= 2*m.budget.fetchShare() {
		m.refused = true
		return false
	}
	return true
}

// Decompressed counts the bytes of an admitted batch until it is read.
func (m *Meter) Decompressed(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unparsed += bytes
}

// Read counts a batch whose records are in memory now.
func (m *Meter) Read(b Batch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	memory := b.Decompressed + b.Records*RecordOverhead
	m.unparsed = max(0, m.unparsed-b.Decompressed)
	m.held[b.Partition] += memory
	m.heldSum += memory

	m.batches++
	m.lastRead[b.Partition] = m.batches
	m.brokers[b.Broker] = true

	m.recent.batches++
	m.recent.memory += memory
	m.recent.compressed += b.Compressed + batchHeader
	m.recent.largest = max(m.recent.largest, b.Compressed+batchHeader)
}

// Taken notes that the client library has handed over the records of a partition.
func (m *Meter) Taken(p Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heldSum -= m.held[p]
	delete(m.held, p)
}

// Emptied notes that the client library has nothing more to hand over. It drops some batches
// silently, such as aborted ones. So the count starts afresh after a refusal.
func (m *Meter) Emptied() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refused {
		clear(m.held)
		m.heldSum = 0
		m.unparsed = 0
		m.refused = false
	}
}

// BatchSize returns the average memory of the batches from which the last limits followed.
func (m *Meter) BatchSize() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.batchSize
}

// Limits returns the limits for the next fetches, or false if no batch was read since the
// last call.
func (m *Meter) Limits() (Limits, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	seen := m.recent
	if seen.batches == 0 {
		return Limits{}, false
	}
	m.recent = sample{}
	m.batchSize = seen.memory / seen.batches
	ratio := max(1, float64(seen.memory)/float64(seen.compressed))

	// Light traffic says little about the next backlog, so fetches grow step by step.
	total := int(float64(m.budget.fetchShare()/len(m.brokers)) / ratio)
	total = min(total, max(FirstLimits().Total, 4*seen.compressed))

	// A queue is filled in several steps, because the surplus of the last one is fetched again.
	// But only the first partition of a fetch may exceed its limit, so a batch must fit.
	partition := int(float64(min(m.budget.share()/4, largestStep)) / ratio)
	partition = max(partition, seen.largest+seen.largest/8)
	return Limits{Total: max(1, total), Partition: partition}, true
}
