package restore

import (
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// This file chooses the commits that a running worker remembers. while_running.go checks that the
// database still has their claims.
//
// A few commits are enough, because a failover loses only the last commits before it. If these
// are there, so are all earlier ones. And a failover interrupts the worker: it loses a connection,
// or commits nothing for a while. So the worker remembers its newest commits, and the last commits
// before each such interruption.

const (
	// shortestInterruption is the shortest time between two commits that may hide a failover. A
	// faster failover breaks a connection that is in use.
	shortestInterruption = 100 * time.Millisecond
	// maxEarlier limits the commits from before interruptions that wait for the next check.
	maxEarlier = 1000
)

// A Commit stands for a transaction that this worker has committed. It names one of its claims.
type Commit struct {
	// ID returns the claim's message ID. It is a function, because the ID costs a hash, and most
	// commits of a busy worker are never checked.
	ID func() string
	// Began is when the transaction began. The claim's retention counts from then on.
	Began time.Time
	// Applied says that a handler has applied the message.
	Applied bool

	deleted     bool // the claim was deleted on purpose, so it is no longer checked
	committedAt time.Time
}

// FreeMessage computes the ID now, so that the commit no longer keeps its message in memory.
func (c *Commit) FreeMessage() {
	id := c.ID()
	c.ID = func() string { return id }
}

// matches reports whether a stored claim shows that the database has the commit. For an applied
// message, not every claim does: a restore may bring back a claim that says parked or ignored.
func (c *Commit) matches(stored trail.Claim) bool {
	if !c.Applied {
		return true
	}
	return stored.State == yekbar.StateApplied && !stored.Ignored
}

// recentCommits has the remembered commits.
type recentCommits struct {
	// concurrency is how many commits may run at once. Their order in the database is unknown, so
	// any of them may be the last.
	concurrency int

	// checking is the lock of firstMissing. It is a channel, because a goroutine that waits for a
	// mutex would stop the virtual time of tests.
	checking chan struct{}

	mu             sync.Mutex
	newest         []*Commit // the last commits, at most concurrency
	earlier        []*Commit // the last commits before each interruption, until they are checked
	unchecked      bool      // newest may have commits that no check has found yet
	connectionLost bool      // since the last commit
	newestCall     int64     // the highest HeldMessage.Position that MayBeRevived has seen
}

func newRecentCommits(concurrency int) *recentCommits {
	return &recentCommits{concurrency: concurrency, checking: make(chan struct{}, 1)}
}

// Remember notes a transaction that the worker has just committed.
func (d *Detector) Remember(commit *Commit) {
	r := d.commits
	r.mu.Lock()
	defer r.mu.Unlock()

	commit.committedAt = time.Now()

	// After an interruption, this commit may have gone to another database server. Then it proves
	// nothing about the commits before it, so they are kept for the next check.
	if r.interrupted() {
		for _, c := range r.newest {
			c.FreeMessage()
		}
		r.earlier = lastN(append(r.earlier, r.newest...), maxEarlier)
		r.newest = nil
	}

	r.newest = append(lastN(r.newest, r.concurrency-1), commit)
	r.unchecked = true
	r.connectionLost = false
}

// RememberHeld notes a transaction that has just stored a message as parked or dead.
func (d *Detector) RememberHeld(id string, began time.Time) {
	d.Remember(&Commit{ID: func() string { return id }, Began: began})
}

// ConnectionLost notes that a transaction has found the database unavailable. The next commit may
// go to another database server.
func (d *Detector) ConnectionLost() {
	r := d.commits
	r.mu.Lock()
	defer r.mu.Unlock()

	r.connectionLost = true
}

// MayBeRevived reports whether a restore may have brought back calls that an effect has made
// already. The worker passes all calls that it takes from the database. If the result is true, it
// runs [Detector.CheckCommits] before it makes them.
//
// That needs two signs: one of the calls is not newer than all calls taken before, and a failover
// may have happened since the last check.
func (d *Detector) MayBeRevived(calls []*yekbar.HeldMessage) bool {
	r := d.commits
	r.mu.Lock()
	defer r.mu.Unlock()

	newestBefore := r.newestCall
	hasOldCall := false
	for _, call := range calls {
		if call.Position <= newestBefore {
			hasOldCall = true
		}
		r.newestCall = max(r.newestCall, call.Position)
	}
	if !hasOldCall {
		return false
	}

	return len(r.earlier) > 0 || r.interrupted()
}

// interrupted reports whether a failover may have happened since the last commit. The caller
// holds mu.
func (r *recentCommits) interrupted() bool {
	if len(r.newest) == 0 {
		return false
	}

	last := r.newest[len(r.newest)-1]
	return r.connectionLost || time.Since(last.committedAt) >= shortestInterruption
}

// firstMissing returns the message ID of a commit that the database has lost, or "".
//
// findAll reads all claims at once. isMissing then decides about each commit that findAll has not
// confirmed.
func (r *recentCommits) firstMissing(
	findAll func(ids []string) (map[string]trail.Claim, error),
	isMissing func(id string, commit *Commit) (bool, error),
) (string, error) {
	r.checking <- struct{}{}
	defer func() { <-r.checking }()

	commits, ids, earlier := r.takeForCheck()
	found, err := findAll(ids)
	if err != nil {
		r.putBack(earlier)
		return "", err
	}

	for i, commit := range commits {
		if stored, known := found[ids[i]]; known && commit.matches(stored) {
			continue
		}

		if missing, err := isMissing(ids[i], commit); missing || err != nil {
			passed := min(i, len(earlier))
			r.putBack(earlier[passed:])
			return ids[i], err
		}
	}
	return "", nil
}

// takeForCheck returns the commits to check, and their message IDs. The list begins with the
// earlier commits. These are removed from r, and also returned alone for putBack.
func (r *recentCommits) takeForCheck() (commits []*Commit, ids []string, earlier []*Commit) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.newest = slices.DeleteFunc(r.newest, func(c *Commit) bool { return c.deleted })

	// If nothing was committed since the last check, one commit is enough.
	newest := r.newest
	if !r.unchecked {
		newest = lastN(newest, 1)
	}

	// The IDs are computed under the lock, because Remember may replace the function Commit.ID.
	earlier = r.earlier
	commits = slices.Concat(earlier, newest)
	ids = make([]string, len(commits))
	for i, c := range commits {
		ids[i] = c.ID()
	}

	r.earlier = nil
	r.unchecked = false
	return commits, ids, earlier
}

// putBack keeps the commits of a failed check for the next check.
func (r *recentCommits) putBack(earlier []*Commit) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.earlier = append(earlier, r.earlier...)
	r.unchecked = true
}

// lastN returns the last n commits, or all if there are fewer.
func lastN(commits []*Commit, n int) []*Commit {
	return commits[max(0, len(commits)-n):]
}
