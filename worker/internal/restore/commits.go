package restore

import (
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/trail"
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
	// maxCommits limits the claims that wait to be looked for.
	maxCommits = 1000
)

// A Commit is a claim that this worker has committed.
type Commit struct {
	ID      func() string // the stored message ID; a function, because it costs a hash
	Began   time.Time     // its transaction; retention counts from then on
	at      time.Time     // when it was committed
	Applied bool          // by a handler; then the claim of a parked or ignored message is a loss, too
	deleted bool          // by retention or by an operator
}

// matches reports whether a stored claim shows the witness's COMMIT.
func (v *Commit) matches(stored trail.Claim) bool {
	if !v.Applied {
		return true
	}
	return stored.State == yekbar.StateApplied && !stored.Ignored
}

// FreeMessage computes the ID, so that the witness no longer keeps its message in memory.
func (v *Commit) FreeMessage() {
	id := v.ID()
	v.ID = func() string { return id }
}

// recentCommits are the claims to look for.
type recentCommits struct {
	concurrent int // how many COMMITs may run at once; their order is unknown

	looking chan struct{} // has a value during firstMissing; a mutex would stop virtual time

	mu      sync.Mutex
	last    []*Commit // the newest claims
	earlier []*Commit // the last claims before each earlier pause
	added   bool      // a claim was added since the last look
	broken  bool      // a connection was lost after the newest claim

	newestCall int64 // the highest position of the calls taken so far
}

func newRecentCommits(concurrent int) *recentCommits {
	return &recentCommits{concurrent: concurrent, looking: make(chan struct{}, 1)}
}

// inPause reports whether a failover may have happened since the newest claim. mu is held.
func (x *recentCommits) inPause() bool {
	n := len(x.last)
	return n > 0 && (x.broken || time.Since(x.last[n-1].at) >= failoverTime)
}

// RememberHeld notes the claim of a message that was just held.
func (d *Detector) RememberHeld(id string, began time.Time) {
	d.Remember(&Commit{ID: func() string { return id }, Began: began})
}

// Remember adds a claim that was just committed.
func (d *Detector) Remember(newest *Commit) {
	x := d.commits
	x.mu.Lock()
	defer x.mu.Unlock()
	newest.at = time.Now()
	if x.inPause() {
		for _, v := range x.last {
			v.FreeMessage()
		}
		x.earlier = append(x.earlier, x.last...)
		x.earlier = x.earlier[max(0, len(x.earlier)-maxCommits):]
		x.last = nil
	}
	x.last = append(x.last[max(0, len(x.last)+1-x.concurrent):], newest)
	x.added = true
	x.broken = false
}

// ConnectionLost notes that a transaction has found the database unavailable. The next claim may be in another database.
func (d *Detector) ConnectionLost() {
	x := d.commits
	x.mu.Lock()
	defer x.mu.Unlock()
	x.broken = true
}

// firstMissing looks for the witnesses and returns the ID of one that isMissing,
// or "". If no claim was added since the last look, one witness is enough.
//
// FindAll is asked first. isMissing gets only the witnesses that it doesn't confirm.
func (x *recentCommits) firstMissing(
	findAll func(ids []string) (map[string]trail.Claim, error),
	isMissing func(id string, v *Commit) (bool, error),
) (string, error) {
	x.looking <- struct{}{}
	defer func() { <-x.looking }()
	x.mu.Lock()
	x.last = slices.DeleteFunc(x.last, func(v *Commit) bool { return v.deleted })
	earlier, last := x.earlier, x.last
	if !x.added {
		last = last[max(0, len(last)-1):]
	}
	all := slices.Concat(earlier, last)
	ids := make([]string, len(all))
	for i, v := range all {
		ids[i] = v.ID()
	}
	x.earlier = nil
	x.added = false
	x.mu.Unlock()

	found, err := findAll(ids)
	if err != nil {
		x.putBack(earlier)
		return "", err
	}

	for i, v := range all {
		if c, known := found[ids[i]]; known && v.matches(c) {
			continue
		}
		if missing, err := isMissing(ids[i], v); missing || err != nil {
			x.putBack(earlier[min(i, len(earlier)):])
			return ids[i], err
		}
	}
	return "", nil
}

// putBack keeps witnesses for the next look.
func (x *recentCommits) putBack(earlier []*Commit) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.earlier = append(earlier, x.earlier...)
	x.added = true
}

// MayBeRevived notes the positions of calls that were just taken. It reports whether one is not
// newer than all earlier ones, and a failover may have happened since the last look.
func (d *Detector) MayBeRevived(hs []*yekbar.HeldMessage) bool {
	x := d.commits
	x.mu.Lock()
	defer x.mu.Unlock()
	before, old := x.newestCall, false
	for _, h := range hs {
		old = old || h.Position <= before
		x.newestCall = max(x.newestCall, h.Position)
	}
	return old && (len(x.earlier) > 0 || x.inPause())
}
