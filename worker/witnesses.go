package worker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A database that fails over to a standby may lack the last COMMITs. The broker
// has their messages acknowledged already, so they would be lost. The worker
// notices this by looking for claims that it has committed: its witnesses. The
// last claims before a pause or a lost connection are enough. If they are there,
// so are all earlier ones.

const (
	// failoverTime is the shortest pause between two COMMITs that may hide a
	// failover. A faster one breaks a connection that is in use.
	failoverTime = 100 * time.Millisecond
	// maxWitnesses limits the claims that wait to be looked for.
	maxWitnesses = 1000
)

// A witness is a claim that this worker has committed.
type witness struct {
	id      func() string // the stored message ID; a function, because it costs a hash
	began   time.Time     // its transaction; retention counts from then on
	at      time.Time     // when it was committed
	applied bool          // a claim that is parked again is lost, too
	deleted bool          // by retention or by an operator
}

// freeMessage computes the ID, so that the witness no longer keeps its message in memory.
func (v *witness) freeMessage() {
	id := v.id()
	v.id = func() string { return id }
}

// witnesses are the claims to look for.
type witnesses struct {
	concurrent int // how many COMMITs may run at once; their order is unknown

	looking chan struct{} // has a value during firstMissing; a mutex would stop virtual time

	mu      sync.Mutex
	last    []*witness // the newest claims
	earlier []*witness // the last claims before each earlier pause
	added   bool       // a claim was added since the last look
	broken  bool       // a connection was lost after the newest claim

	newestCall int64 // the highest position of the calls taken so far
}

func newWitnesses(concurrent int) *witnesses {
	return &witnesses{concurrent: concurrent, looking: make(chan struct{}, 1)}
}

// inPause reports whether a failover may have happened since the newest claim. mu is held.
func (x *witnesses) inPause() bool {
	n := len(x.last)
	return n > 0 && (x.broken || time.Since(x.last[n-1].at) >= failoverTime)
}

// add notes the claim of a message that was just held.
func (x *witnesses) add(id string, began time.Time) {
	x.note(&witness{id: func() string { return id }, began: began})
}

// note adds a claim that was just committed.
func (x *witnesses) note(newest *witness) {
	x.mu.Lock()
	defer x.mu.Unlock()
	newest.at = time.Now()
	if x.inPause() {
		for _, v := range x.last {
			v.freeMessage()
		}
		x.earlier = append(x.earlier, x.last...)
		x.earlier = x.earlier[max(0, len(x.earlier)-maxWitnesses):]
		x.last = nil
	}
	x.last = append(x.last[max(0, len(x.last)+1-x.concurrent):], newest)
	x.added, x.broken = true, false
}

// DatabaseLost implements handling.Watcher. The next claim may be in another database.
func (a *attempt) DatabaseLost() {
	x := a.w.witnesses
	x.mu.Lock()
	defer x.mu.Unlock()
	x.broken = true
}

// firstMissing looks for the witnesses and returns the ID of one that isMissing,
// or "". If no claim was added since the last look, one witness is enough.
func (x *witnesses) firstMissing(isMissing func(id string, v *witness) (bool, error)) (string, error) {
	x.looking <- struct{}{}
	defer func() { <-x.looking }()
	x.mu.Lock()
	x.last = slices.DeleteFunc(x.last, func(v *witness) bool { return v.deleted })
	earlier, last := x.earlier, x.last
	if !x.added {
		last = last[max(0, len(last)-1):]
	}
	all := slices.Concat(earlier, last)
	ids := make([]string, len(all))
	for i, v := range all {
		ids[i] = v.id()
	}
	x.earlier, x.added = nil, false
	x.mu.Unlock()
	for i, v := range all {
		if missing, err := isMissing(ids[i], v); missing || err != nil {
			x.putBack(earlier[min(i, len(earlier)):])
			return ids[i], err
		}
	}
	return "", nil
}

// putBack keeps witnesses for the next look.
func (x *witnesses) putBack(earlier []*witness) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.earlier, x.added = append(earlier, x.earlier...), true
}

// witness notes one applied message of a transaction. One is enough, because all
// its claims were committed together.
func (w *Worker) witness(jobs []*job, results []yekbar.BatchResult, began time.Time) {
	for i, r := range slices.Backward(results) {
		if r.Err == nil && (r.Outcome == yekbar.Applied || r.Outcome == yekbar.Outdated) {
			v := &witness{id: jobs[i].id, began: began, applied: true}
			if jobs[i].size > largestAhead || jobs[i].parked != nil {
				v.freeMessage()
			}
			w.witnesses.note(v)
			return
		}
	}
}

// checkWitnesses returns ErrBehindBroker if the database lacks a claim that this
// worker has committed. before are the broker's positions at the last successful
// check, now are the present ones.
func (w *Worker) checkWitnesses(ctx context.Context, before, now map[string]string) error {
	if w.operator == nil {
		return nil
	}
	id, err := w.witnesses.firstMissing(func(id string, v *witness) (bool, error) { return w.claimIsMissing(ctx, id, v) })
	if err != nil || id == "" {
		return err
	}
	if err := w.confirmName(ctx); wasRenamed(err) || outage(err) || lostConflict(err) {
		return err // the claim has moved, or may have
	}
	return fmt.Errorf("%w: this worker has committed the claim of message %q, and the claim is gone: the database was restored, or failed over, to an earlier moment. %s",
		yekbar.ErrBehindBroker, id, w.rewindAdvice(ctx, before, now))
}

// claimIsMissing reports whether a claim is gone although neither retention nor
// an operator has deleted it.
func (w *Worker) claimIsMissing(ctx context.Context, id string, v *witness) (bool, error) {
	if c, known, err := w.findClaim(ctx, id); known && (!v.applied || c.State == yekbar.StateApplied) || err != nil {
		return false, err
	}
	if w.retention != nil {
		if err := w.readWindow(ctx); err != nil {
			return false, err
		}
		watermark, now, _ := w.window.now()
		v.deleted = now.Add(-time.Since(v.began)).Before(watermark)
	}
	if v.deleted {
		return false, nil
	}
	var err error
	v.deleted, err = w.wasForgotten(ctx, id)
	return !v.deleted && err == nil, err
}

// wasForgotten reports whether an operator has deleted a claim.
func (w *Worker) wasForgotten(ctx context.Context, id string) (bool, error) {
	for e, err := range w.operator.Audit(ctx, yekbar.AuditFilter{Consumer: w.p.Name(), MessageID: id, NoDetail: true, Limit: maxWitnesses}) {
		if err != nil {
			return false, err
		}
		if e.Action == "forget" && e.MessageID == id {
			return true, nil
		}
	}
	return false, nil
}

// rewindAdvice says how the lost messages are delivered again. Of two positions it names
// the earlier one. The database's is too late if another worker has stored one since the
// failover. This worker's is too late if the database has lost that one too.
func (w *Worker) rewindAdvice(ctx context.Context, before, now map[string]string) string {
	if w.performsEffects() {
		return "Stop all workers, and run yekbar recover"
	}
	if w.positioner == nil {
		return "This broker can't deliver acknowledged messages again: stop all workers, run yekbar recover, and have their senders send them again. Claims keep them from taking effect twice"
	}
	stored, doubt := before, ""
	if w.positions != nil {
		var err error
		if stored, err = w.positions.Positions(ctx, w.p.Name()); err != nil {
			stored, doubt = before, " (the database's own positions could not be read: if --dry-run without --to shows earlier ones, use those)"
		}
	}
	to := map[string]string{}
	for partition, at := range stored {
		if own, ok := before[partition]; ok && isEarlier(own, at) {
			at = own
		}
		if at != now[partition] {
			to[partition] = at
		}
	}
	return w.recoverAdvice(to) + doubt
}

// recoverAdvice names the commands that go back to positions, by default to the stored ones.
func (w *Worker) recoverAdvice(to map[string]string) string {
	var positions []string
	for _, partition := range slices.Sorted(maps.Keys(to)) {
		positions = append(positions, partition+"="+to[partition])
	}
	forAll, forOne := "", ""
	if list := strings.Join(positions, ";"); list != "" {
		forAll, forOne = fmt.Sprintf(" --to='%s:%s'", w.p.Name(), list), fmt.Sprintf(" --to '%s'", list)
	}
	return fmt.Sprintf("Stop all workers, and run: yekbar recover --reason TEXT --broker URL%s (see its --help). If you have no effects, it is enough that the broker delivers the later messages again; claims keep them from taking effect twice: yekbar rewind %s --broker URL%s --reason TEXT",
		forAll, w.p.Name(), forOne)
}

// isEarlier compares positions that are a number, or numbers with "-" between them.
func isEarlier(a, b string) bool {
	return slices.CompareFunc(strings.Split(a, "-"), strings.Split(b, "-"), func(x, y string) int {
		return cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
	}) < 0
}
