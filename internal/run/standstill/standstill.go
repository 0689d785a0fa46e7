// Package standstill notices that the whole process has stood still: at a breakpoint, after
// SIGSTOP, or in a machine that was frozen or asleep. In production, the usual causes are swapping,
// a migrated machine, and a platform that gives the process no processor between requests.
//
// Afterwards all time limits are over at once, leases have ended, and servers have closed their
// connections. Each part would report that as an outage or a hang. Instead the Watch logs one line,
// and the parts ask it before they report or blame anything.
//
// No guarantee depends on this package. Time limits and leases end as always.
package standstill

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// lookEvery is how often a Watch reads the clocks.
	lookEvery = time.Second
	// shortest is the least time between two looks that counts as a standstill. A busy machine
	// delays a timer far less.
	shortest = 5 * time.Second
	// recovery is the time for replacing lost connections. It is longer than the 10 s after which
	// most adapters give a silent connection up.
	recovery = 15 * time.Second
	// longestRecovery limits the running time of recoveries that follow each other. Otherwise a
	// process that stands still every few seconds would never report an outage.
	longestRecovery = time.Minute
)

// A Watch knows the last standstill. It is safe for concurrent use. A nil Watch never has one.
type Watch struct {
	mu   sync.Mutex
	logs []*slog.Logger // of the running parts; the first one gets the line
	stop func()         // ends the looks

	looked     time.Time     // zero while no part runs
	began      time.Time     // of the first standstill that the process has not recovered from
	ended      time.Time     // of the last standstill
	recovering time.Duration // how long the process has run between those two
	unlogged   time.Duration // how long it has stood still since the last line
	clockOnly  bool          // only the wall clock has shown that
}

var process Watch

// Of returns the Watch of the process. In the virtual time of testing/synctest it returns nil,
// unless ctx comes from Simulate.
func Of(ctx context.Context) *Watch {
	// Only virtual time has no monotonic reading, which Round removes.
	if now := time.Now(); now != now.Round(0) {
		return &process
	}
	simulated, _ := ctx.Value(simulatedKey{}).(*Watch)
	return simulated
}

// Start watches the clocks until each caller has called its stop.
func (w *Watch) Start(log *slog.Logger) (stop func()) {
	if w == nil {
		return func() {}
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	w.logs = append(w.logs, log)
	if len(w.logs) == 1 {
		w.looked = time.Now()
		w.stop = w.keepLooking()
	}

	return func() {
		w.report()
		w.leave(log)()
	}
}

// Since reports whether the process has stood still after t.
func (w *Watch) Since(t time.Time) bool {
	if w == nil || t.IsZero() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	w.look()
	return w.ended.After(t)
}

// Recovering reports whether the process has just stood still. A call that fails now says nothing
// about its server. Repeat it, and report only a failure that outlasts the recovery.
func (w *Watch) Recovering() bool { return w.Explains(time.Now()) }

// Explains is Recovering for a problem that arose at t. A problem from before the standstill is real.
func (w *Watch) Explains(t time.Time) bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	w.look()
	return !t.Before(w.began) && time.Since(w.ended) < recovery && w.recovering < longestRecovery
}

// Waits yields how long to wait for a late function before it counts as hanging. Usually that
// is only rest. But if the process has stood still since the function began, it gets its whole
// time again, until it has had that without a standstill.
func (w *Watch) Waits(began time.Time, rest, whole time.Duration) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		for pause := rest; yield(pause) && w.Since(began); pause = whole {
			began = time.Now()
		}
	}
}

// leave removes a part. The caller runs the result without the lock.
func (w *Watch) leave(log *slog.Logger) (then func()) {
	w.mu.Lock()
	defer w.mu.Unlock()

	i := slices.Index(w.logs, log)
	w.logs = slices.Delete(w.logs, i, i+1)
	if len(w.logs) > 0 {
		return func() {}
	}
	w.looked = time.Time{}
	return w.stop
}

// keepLooking logs in another goroutine than it looks. Otherwise a logger that blocks, for
// example at a full pipe, would seem to be the next standstill.
func (w *Watch) keepLooking() (stop func()) {
	var running sync.WaitGroup
	stopped := make(chan struct{})
	running.Go(func() {
		for ticks := time.Tick(lookEvery); ; {
			select {
			case <-ticks:
				running.Go(w.report)
			case <-stopped:
				return
			}
		}
	})

	return func() {
		close(stopped)
		running.Wait()
	}
}

// report looks, and logs a standstill that has ended.
func (w *Watch) report() {
	w.mu.Lock()
	w.look()
	if w.unlogged == 0 || len(w.logs) == 0 || time.Now().Before(w.ended) {
		w.mu.Unlock()
		return
	}
	log, length, cause := w.logs[0], w.unlogged, "for example at a breakpoint or in a frozen machine"
	if w.clockOnly {
		cause = "because its machine slept, unless the clock was set forward"
	}
	w.unlogged = 0
	w.mu.Unlock()

	log.Warn("the process stood still, "+cause+"; it goes on by itself", "for", length.Round(time.Second))
}

// look reads the clocks. Each question does that too, because after a standstill any timer may
// fire before that of the Watch. It needs w.mu.
func (w *Watch) look() {
	if w.looked.IsZero() {
		return
	}
	now := time.Now()
	w.advance(now, now.Round(0).Sub(w.looked.Round(0)))
}

// advance judges the time since the last look. onWall is that time by the wall clock, which goes
// on while a laptop sleeps. The monotonic clock of most systems doesn't. It needs w.mu.
func (w *Watch) advance(now time.Time, onWall time.Duration) {
	monotonic := now.Sub(w.looked)
	if length := max(monotonic, onWall); length >= shortest {
		w.note(w.looked, now, length)
		w.clockOnly = monotonic < shortest
	}
	w.looked = now
}

// note adds a standstill. It needs w.mu.
func (w *Watch) note(began, ended time.Time, length time.Duration) {
	if ran := began.Sub(w.ended); ran < recovery {
		w.recovering += max(ran, 0)
	} else {
		w.began = began
		w.recovering = 0
	}
	w.ended = ended
	w.unlogged += length
}
