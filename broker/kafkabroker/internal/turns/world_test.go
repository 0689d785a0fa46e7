package turns

import (
	"time"
)

// A mistake is a rule that a wrong twin of the source breaks.
type mistake string

const (
	neverPauses  mistake = "never pauses"
	neverResumes mistake = "never resumes"
	neverAwaits  mistake = "doesn't wait for a partition that was left out"
	neverOrders  mistake = "fetches in the usual order"
	neverStops   mistake = "pushes records when it is overfull"
	neverRefuses mistake = "decompresses every batch"
	neverCloses  mistake = "doesn't close a revoked queue"
)

// A log is a partition at the broker. Its records are their offsets.
type log struct {
	queue                   *Queue[int]
	end, fetched, delivered int
	knownEnd                int // as of the last fetch
	paused                  bool
}

// A part is what a fetch has for one partition.
type part struct {
	log     *log
	records int
}

// A world has a broker, a client library and a source, which behave like the real ones.
type world struct {
	mistake   mistake
	budget    Budget
	scheduler *Scheduler[int]
	meter     *Meter
	limits    Limits
	now       time.Time

	logs                  []*log
	size, perBatch, ratio int // of the records
	appetite              int // the most records that the worker asks for
	fetches               int
	buffered              []part

	delivered               int
	disordered              bool
	mostQueued, mostFetched int
}

// newWorld returns another combination of sizes for each of 72 seeds.
func newWorld(seed int, m mistake) *world {
	pick := func(from ...int) int {
		choice := from[seed%len(from)]
		seed /= len(from)
		return choice
	}
	partitions := pick(100, 12, 1)
	w := &world{mistake: m, limits: FirstLimits(), size: pick(2000, 20_000, 900_000), ratio: pick(1, 25)}
	w.perBatch = max(1, pick(16_000, 1_000_000)/w.size)
	w.appetite = pick(64, 2)
	w.scheduler = NewScheduler[int](&w.budget)
	w.meter = NewMeter(&w.budget)
	for range partitions {
		w.addLog(1_000_000)
	}
	return w
}

func (w *world) addLog(records int) *log {
	l := &log{end: records, queue: w.scheduler.Add(Partition{"t", int32(len(w.logs))})}
	w.logs = append(w.logs, l)
	return l
}

func (w *world) fetchOrder() (order []int32) {
	lag := map[int32]int64{}
	for i, l := range w.logs {
		order = append(order, int32((i+w.fetches)%len(w.logs)))
		lag[int32(i)] = int64(l.knownEnd - l.fetched)
	}
	if w.mistake == neverOrders {
		return order
	}

	_, sorted := w.meter.Order(map[string]map[int32]int64{"t": lag}, []string{"t"}, map[string][]int32{"t": order})
	return sorted["t"]
}

// fetch reads whole batches. Only the first one may exceed the limits.
func (w *world) fetch() {
	total, memory := 0, 0
	for _, n := range w.fetchOrder() {
		l := w.logs[n]
		l.knownEnd = l.end
		if l.paused || l.fetched == l.end {
			continue
		}

		p, own := part{log: l}, 0
		for l.fetched+p.records < l.end {
			n := min(w.perBatch, l.end-l.fetched-p.records)
			compressed := n * w.size / w.ratio
			fits := total+compressed <= w.limits.Total && own+compressed <= w.limits.Partition
			if total > 0 && !fits || w.mistake != neverRefuses && !w.meter.Admit() {
				break
			}
			w.meter.Decompressed(n * w.size)
			w.meter.Read(Batch{Partition: l.queue.Partition, Records: n, Compressed: compressed, Decompressed: n * w.size})
			p.records += n
			own += compressed
			total += compressed
			memory += n * w.size
		}
		w.buffered = append(w.buffered, p)
	}
	w.fetches++
	w.mostFetched = max(w.mostFetched, memory)
}

// poll moves the fetch into the queues. The next fetch begins when all of it is taken.
func (w *world) poll() {
	if limits, ok := w.meter.Limits(); ok {
		w.limits = limits
	}
	for ; len(w.buffered) > 0; w.buffered = w.buffered[1:] {
		if w.mistake != neverStops && w.scheduler.Overfull() {
			return
		}

		l, records := w.buffered[0].log, w.buffered[0].records
		w.meter.Taken(l.queue.Partition)
		if records == 0 {
			l.queue.LeftOut(w.now)
		}
		for ; records > 0 && !l.paused; records-- {
			l.queue.Push(l.fetched, w.size, l.fetched+1 < l.end)
			l.fetched++
			l.paused = w.mistake != neverPauses && l.queue.PauseIfFull()
		}
		w.mostQueued = max(w.mostQueued, int(w.budget.queued.Load()))
	}
	w.meter.Emptied()
	w.fetch()
}

// receive is one call of a worker.
func (w *world) receive(limit int) {
	w.now = w.now.Add(5 * time.Millisecond)
	w.poll()
	if w.mistake != neverAwaits && w.scheduler.Awaits(w.now) {
		limit = 0
	}

	for range limit {
		q, offset := w.scheduler.Next()
		if q == nil {
			break
		}
		l := w.logs[q.Partition.Number]
		w.disordered = w.disordered || offset != l.delivered || q.Blocked
		l.delivered++
		w.delivered++
	}

	for _, n := range w.scheduler.Resume(w.meter.BatchSize())["t"] {
		w.logs[n].paused = w.mistake == neverResumes
	}
}

// reassign revokes a partition, and assigns it again.
func (w *world) reassign(l *log) {
	if w.mistake != neverCloses {
		l.queue.Close()
	}
	l.queue = w.scheduler.Add(l.queue.Partition)
	l.fetched = l.delivered
	l.paused = false
	w.buffered = nil
}
