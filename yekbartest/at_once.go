package yekbartest

import (
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A handler that waits for another one's lock can't be told from a slow one. So the
// handlers get a time to read their rows: slowFactor times as long as the fastest one
// needed, and at least shortestHold. If that is too short, a mistake can be missed, but a
// right handler never fails.
const (
	slowFactor   = 10
	shortestHold = time.Second
	// longestWait limits each of the three waits, if the consumer's Timeout doesn't.
	longestWait = 10 * time.Second
)

// atOnce gives each lane to a process of its own. The handlers start when all
// transactions have begun, and every COMMIT is held until all have read their rows.
// Meanwhile another process gets copies.
func (r *trial[Tx]) atOnce() error {
	lanes := r.lanes()
	processes := make([]*yekbar.Consumer[Tx], len(lanes))
	for i := range processes {
		var err error
		if processes[i], err = r.startProcess(); err != nil {
			return err
		}
	}
	start, commit := newGate(len(lanes)), newGate(len(lanes))
	var working sync.WaitGroup
	for i, lane := range lanes {
		begun, handled := sync.OnceFunc(start.pass), sync.OnceFunc(commit.pass)
		working.Go(func() {
			r.processLane(processes[i], lane, &fault{beforeHandler: begun, beforeCommit: func() error { handled(); return nil }})
			handled() // nobody must wait for a handler that has failed
		})
	}
	want := len(lanes)
	if storage.HasOneWriter(r.backend) {
		want = 1 // SQLite begins one transaction at a time
	}
	limit := min(r.process.Timeout()/4, longestWait)
	together := start.await(want, limit)
	close(start.open)
	started := time.Now()
	for _, lane := range lanes {
		working.Go(func() { r.processLane(r.process, lane, &fault{}) })
	}
	handled := commit.await(1, limit)
	commit.await(together-handled, min(max(slowFactor*time.Since(started), shortestHold), limit))
	close(commit.open)
	working.Wait()

	if err := r.deliverAndCompare(len(r.Messages)-1, "several processes handled the messages at the same time", r.Messages...); err != nil {
		return err
	}
	switch {
	case together < want:
		return notTested(fmt.Sprintf("only %d of %d transactions began within %v; give the pool a connection for each sample, or raise Config.Timeout", together, want, limit))
	case handled == 0:
		return notTested(fmt.Sprintf("no handler returned within %v; use a smaller sample, or raise Config.Timeout", limit))
	}
	return nil
}

// processLane stops at the first error. The caller delivers the messages again.
func (r *trial[Tx]) processLane(process *yekbar.Consumer[Tx], lane []*yekbar.Message, f *fault) {
	for _, m := range lane {
		if _, err := process.Process(f.in(r.ctx), m); err != nil {
			return
		}
	}
}

// A gate holds back processes until open is closed.
type gate struct{ arrived, open chan struct{} }

func newGate(processes int) gate { return gate{make(chan struct{}, processes), make(chan struct{})} }

func (g gate) pass() {
	g.arrived <- struct{}{}
	<-g.open
}

// await waits until n more processes have arrived, or the longest time is over. It returns
// how many have arrived.
func (g gate) await(n int, longest time.Duration) int {
	over := time.After(longest)
	for i := range n {
		select {
		case <-g.arrived:
		case <-over:
			return i
		}
	}
	return n
}
