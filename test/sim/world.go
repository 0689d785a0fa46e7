package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

var background = context.Background()

// A world is one run.
type world struct {
	config
	orders, ledger *subscription
	tookOverAt     int            // how many orders another program has consumed
	firstOwn       int            // and with those that a person has skipped
	actors         sync.WaitGroup // producers, clients, operators, and who causes faults

	mu     sync.Mutex // guards the rest; never held while time passes
	random *rand.Rand

	began, progress, calmSince time.Time
	flood                      flood

	live        map[int]*process     // by slot
	slots       int                  // how many processes run
	halted      bool                 // no process may start, no person acts, and no call meets a fault
	downUntil   map[string]time.Time // by server and slot
	brokenUntil time.Time            // the consumer's release is broken
	hot         map[string]bool      // by operation: it meets far more faults than others
	outages     int
	hungUpAt    time.Time // when the relay's destination last hung up
	faultyUntil time.Time // see noteFault
	clients     int       // that have no answer yet

	items      map[string]*item       // by name
	last       map[string]*item       // by line
	serial     int                    // of the last item
	deliveries map[string][]*delivery // by ID
	onCommit   map[any][]func()       // by transaction
	evidence   map[string]*evidence   // by ID
	firedWith  map[string]*item       // timers, by the ID that they derive

	all       []*process // that were ever started
	releases  []release  // by slot
	memory    memory
	renames   int
	confirmed bool // a person may have allowed other claim keys

	rivalCameFirst bool // a second consumer has registered while the right one may have seemed dead

	pausing  bool      // from pause --all until resume --all has succeeded
	pausedAt time.Time // zero unless everything is surely paused
	restoration
	trimming

	counter       counter
	figureWriters []figureWriter

	manyKeys bool // in every second minute, more keys are held than a worker copies

	reached    map[string]bool // by occasion
	events     []string
	violation  string
	violatedAt int // the number of events up to it
}

func newWorld(seed uint64) *world {
	random := rand.New(rand.NewPCG(seed, 0))
	return &world{
		config: newConfig(random), random: random, manyKeys: seed%2 == 1,
		live: map[int]*process{}, downUntil: map[string]time.Time{}, hot: map[string]bool{}, items: map[string]*item{}, last: map[string]*item{},
		deliveries: map[string][]*delivery{}, onCommit: map[any][]func(){}, evidence: map[string]*evidence{}, reached: map[string]bool{},
		firedWith: map[string]*item{},
		counter:   counter{open: map[any]*counterTx{}, deadlocked: map[string]bool{}},
		trimming:  trimming{gotReading: map[int]bool{}},
	}
}

// run has a storm of faults, then a calm in which everything must get done.
func (w *world) run(t *testing.T, db *Database) {
	w.began, w.slots = time.Now(), w.processes
	w.releases = slices.Repeat([]release{w.firstRelease()}, w.slots)
	w.orders, w.ledger = w.newSubscription("orders", w.caps, db), w.newSubscription("ledger", membroker.Typical(), Memory(false))
	storm, messages, burst := pick(w.random, 30*time.Second, 2*time.Minute), pick(w.random, 4, 15, 50), pick(w.random, 2, 8)
	if w.on["reset"] && !w.on["takeover"] {
		w.startAfresh(t)
	}
	if w.on["takeover"] {
		w.takeOver()
	}
	if w.on["skip"] {
		w.skipOffset()
	}

	// A pause before the first start can't name the consumers, so their workers must join it.
	pauses := w.on["pause"] && !w.on["restore"]
	startsPaused := pauses && w.oneIn(4)
	if startsPaused {
		w.beginPauseAll()
		w.actors.Go(w.endPauseAllLater)
	}

	var supervisors sync.WaitGroup
	end := make(chan struct{})
	for slot := range w.slots {
		supervisors.Go(func() { w.supervise(slot, end) })
	}
	w.repeat(true, messages, burst, storm, func() { w.locked(w.publish) })
	w.repeat(true, 12, 1, storm, func() { w.locked(w.disturb) })
	w.repeat(w.on["burst"], 1, 1, storm, func() { w.locked(w.publishBurst) })
	w.repeat(w.on["requests"], 6, 2, storm, w.request)
	w.repeat(w.on["restore"], 1, 1, storm, w.restore)
	w.repeat(pauses && !startsPaused, 1, 1, storm, w.pauseAll)
	w.repeat(true, 3, 1, storm, func() {
		w.deploy()
		w.deployMistake()
	})
	w.repeat(w.on["trim"], 8, 2, storm, w.trim)
	w.repeat(w.on["webhooks"], 12, 2, storm, w.sendWebhooks)
	w.repeat(w.on["webhooks"], 1, 1, storm, w.pauseWebhooks)
	floods := w.on["webhooks"] && w.on["flood"]
	w.repeat(floods, 1, 1, storm, w.floodInStorm)
	w.repeat(w.on["erase"], 6, 1, storm, w.erase)
	w.repeat(w.on["erase"], 4, 1, storm, w.expire)
	for range 2 {
		w.repeat(w.on["operator"], 15, 1, storm, w.operate)
	}
	sleep(storm)
	w.actors.Wait()

	w.locked(func() { w.calmSince = time.Now(); w.log("*** the faults end") })
	defer time.AfterFunc(30*time.Second, func() { w.locked(w.scaleDown) }).Stop()
	w.finish()
	if w.planUnderFormerName() {
		w.finish()
	}
	if floods {
		w.floodInCalm()
		w.finish()
	}
	if w.on["takeover"] {
		w.rewindTooFar()
	}
	if w.on["retention"] {
		w.deliverAgain()
		w.finish()
	}
	if w.datesCopies() {
		w.pause(2 * retention)
		w.locked(w.sendExpiredCopies)
		w.finish()
	}
	w.locked(func() { w.halted = true })
	close(end)
	supervisors.Wait()
	sleep(10 * time.Minute) // killed processes and late requests end
	w.locked(w.checkTables)
	w.locked(w.checkLinks)
	w.locked(w.checkLosses)
	w.locked(w.checkMinutes)
	w.orders.db.close()
}

// repeat calls f n times during about d, in bursts of about that many calls.
func (w *world) repeat(on bool, n, burst int, d time.Duration, f func()) {
	w.actors.Go(func() {
		for i := 0; on && i < n; i++ {
			var pause time.Duration
			w.locked(func() {
				if pause = w.upTo(pick(w.random, time.Microsecond, time.Millisecond)); w.random.IntN(burst) == 0 {
					pause = w.upTo(d * time.Duration(min(burst, n)) / time.Duration(n))
				}
			})
			sleep(pause)
			f()
		}
	})
}

// finish waits until everything is done. An operator deals with dead items.
func (w *world) finish() {
	w.locked(func() { w.progress = time.Now() })
	for over := false; !over; {
		w.pause(10 * time.Second)
		w.operate()
		w.locked(func() {
			w.checkProgress()
			why := w.unfinished()
			if why != "" && time.Since(w.progress) > patience {
				w.violate("liveness", "nothing has got done for %v, and %s", patience, why)
			}
			over = why == "" || w.violation != ""
		})
	}
}

// scaleDown stops all processes but one, because idle ones make a run slow. It needs the
// lock.
func (w *world) scaleDown() {
	for ; w.slots > 1; w.slots-- {
		if p := w.live[w.slots-1]; p != nil {
			p.suffer("stop")
		}
	}
}

// unfinished names something that is not done yet, or returns "". It needs the lock.
func (w *world) unfinished() string {
	if w.clients > 0 {
		return "a client has no answer"
	}
	for _, s := range []*subscription{w.orders, w.ledger} {
		for _, h := range s.db.held() {
			return fmt.Sprintf("%s is %s as %s", w.itemOf(h).name, h.State, h.Reason)
		}
		if c := s.broker.Counts(s.name); c.Waiting+c.Held > 0 {
			return fmt.Sprintf("the broker has %s: %+v", s.name, c)
		}
	}
	if s := must.Get(w.orders.db.OutboxQueue().Stats(background)); s.Waiting+s.Scheduled+s.Dead > 0 {
		return fmt.Sprintf("the outbox has %+v", s)
	}
	if w.recovering {
		return "the recovery is not finished"
	}
	if c := w.stillPaused(); c != nil {
		return fmt.Sprintf("%s is paused by %v", c.Name, c.PausedBy)
	}
	if p := w.keeperOfWebhook(); p != nil {
		return p.name + " has not stored a webhook yet"
	}
	for _, it := range w.sortedItems() {
		if it.done == 0 && !it.discarded && !it.spent {
			w.violate("lost", "%s is neither done nor discarded, and nobody has it", it.name)
		}
	}
	for slot := range w.slots {
		if p := w.live[slot]; p.orders != nil && !p.orders.receiving {
			return p.name + " asks for no messages"
		}
	}
	return ""
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// pause lets a random time pass, up to d.
func (w *world) pause(d time.Duration) {
	w.locked(func() { d = w.upTo(d) })
	sleep(d)
}

func (w *world) oneIn(n int) (yes bool) {
	w.locked(func() { yes = w.random.IntN(n) == 0 })
	return yes
}

func sleep(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // the clock is testing/synctest's
}

var person = yekbar.Actor{Name: "operator", Reason: "simulation"}

// The following methods need the lock.

func (w *world) calm() bool { return !w.calmSince.IsZero() }

func (w *world) sortedItems() []*item {
	return slices.SortedFunc(maps.Values(w.items), func(a, b *item) int { return strings.Compare(a.name, b.name) })
}

func (w *world) upTo(d time.Duration) time.Duration {
	return 1 + time.Duration(w.random.Int64N(int64(d)))
}

// log adds an event. One with *** is part of every story.
func (w *world) log(format string, args ...any) {
	w.events = append(w.events, fmt.Sprintf("%11.6f s  ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

// violate keeps the first violation. Later ones often follow from it.
func (w *world) violate(rule, format string, args ...any) {
	text := rule + ": " + fmt.Sprintf(format, args...)
	w.log("VIOLATION %s", text)
	if w.violation == "" {
		w.violation, w.violatedAt = text, len(w.events)
	}
}
