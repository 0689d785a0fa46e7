package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker/internal/channel"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// A message can't be parked while a handler runs for it, here or in another process: that handler's
// transaction has its claim. If its delivery would keep a window full (overdue_acks.go),
// the worker parks a stand-in. That is a copy of the message under a made-up ID.
//
//  1. A new job takes over the delivery of the running job, and its place in the line of its key.
//  2. The new job is parked as a stand-in, and acknowledged. Later messages of the key are parked
//     behind it. The handler goes on.
//  3. When the handler's transaction has ended, the worker ends the stand-in. If the message has a
//     claim, the stand-in is deleted. Otherwise it becomes the parked message, under its own ID.
//
// After a crash, another worker finds the stand-in when it is due, and does step 3.

const (
	// standInAfter is how long a handler runs before its message may get a stand-in.
	standInAfter = 100 * time.Millisecond

	// standInDelay is when a stand-in is due. Usually the worker that has parked it ends it sooner.
	standInDelay = 5 * time.Second

	// endStandInsEvery is the pause between two tries to end the worker's own stand-ins.
	endStandInsEvery = 250 * time.Millisecond

	// standInWait is how long such a try waits for the claim.
	standInWait = 10 * time.Millisecond

	// mostStandIns limits the worker's list. Further stand-ins are ended when they are due.
	mostStandIns = 10_000
)

// A standIn describes a stand-in that this worker parks.
type standIn struct {
	id      string          // the made-up ID
	own     yekbar.Claim    // of the message itself
	running <-chan struct{} // closed when this worker's attempt has ended; nil if it made none
}

// standIns has the stand-ins that this worker has parked, and not ended yet.
type standIns struct {
	added chan struct{}

	mu   sync.Mutex
	list []*standIn
}

func (s *standIns) add(standIn *standIn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.list) < mostStandIns {
		s.list = append(s.list, standIn)
	}
	channel.Signal(s.added)
}

func (s *standIns) takeAll() (list []*standIn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, s.list = s.list, nil
	return list
}

// usesStandIns reports whether the worker parks stand-ins. It can't if the broker lists its
// acknowledged messages: the next start would take a message without a claim for a restore.
func (w *Worker) usesStandIns() bool {
	return w.guardsWindow() && w.sourceCan.Positioner == nil
}

// useStandIn decides that a job is parked as a stand-in, if it has to be parked.
func (j *job) useStandIn(running <-chan struct{}) {
	if j.standIn != nil || j.id() == "" {
		return
	}

	// The ID is random, so that no other transaction can have its claim.
	id := messageids.Held([]byte("stand-in\x00" + rand.Text()))
	j.standIn = &standIn{id: id, own: j.storedClaim(), running: running}
}

// disguise turns the parked message of a job into its stand-in. With a fingerprint it would count
// as a conflict, which a worker may apply beside the message that has the ID.
func (s *standIn) disguise(h *yekbar.HeldMessage) {
	h.MessageID = s.id
	h.Fingerprint = nil
	h.Reason = yekbar.ReasonMadeWay
	h.Delay = standInDelay
}

func isStandIn(h *yekbar.HeldMessage) bool {
	return h.Reason == yekbar.ReasonMadeWay && strings.HasPrefix(h.MessageID, messageids.HashPrefix+"raw:")
}

// mayGetStandIns reports whether the attempt runs handlers for deliveries that may hold up others.
func (a *attempt) mayGetStandIns() bool {
	return a.w.usesStandIns() && !a.nearLimit && a.jobs[0].parked == nil
}

// replaceIfOverdue waits until a running attempt keeps the window nearly full, and then
// passes its deliveries to new jobs. It ends with the attempt.
func (a *attempt) replaceIfOverdue() {
	w := a.w
	oldest := slices.MinFunc(a.jobs, byArrival)

	select {
	case <-oldest.overdue:
	case <-a.released:
		return
	}

	// A stand-in costs two transactions, and the handler may end before the window is full.
	for !w.fillsWindow(w.jobs.behind(oldest)) {
		select {
		case <-time.After(4 * watchWindowEvery):
		case <-a.released:
			return
		}
	}

	// The handler may change its message, so the new jobs decode the deliveries again.
	successors := make([]*job, len(a.jobs))
	for i, j := range a.jobs {
		successors[i] = w.newJob(j.delivery)
		successors[i].storedClaim()
	}
	a.replaceJobs(successors)
}

// replaceJobs puts one successor in the place of each job, unless the attempt has ended.
func (a *attempt) replaceJobs(successors []*job) {
	w := a.w
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended {
		return
	}

	for i, j := range a.jobs {
		successor := successors[i]
		successor.key = j.key
		successor.arrived = j.arrived
		successor.failures = j.failures
		if j.decision == acknowledge {
			successor.decision = acknowledge // check has stored it
		}
		if slices.Contains(a.tried, j) {
			successor.useStandIn(a.released)
		}
		j.hasSuccessor = true
		w.jobs.replace(j, successor)
	}

	a.replaced = true
	w.carryOut(w.queue.replace(a.jobs, successors))
	w.queue.hurry()
}

// replace gives the places of a running batch's jobs to their successors, which are overdue. The
// caller passes the result to Worker.carryOut.
func (q *queue) replace(jobs, successors []*job) (out []*job) {
	q.mu.Lock()
	defer q.mu.Unlock()

	// A job that fails is now parked at once, which keeps its count of attempts.
	markOverdue(jobs)
	markOverdue(successors)

	for i, j := range jobs {
		successors[i].nearLimit.Store(true)
		successors[i].lineWasLost = j.lineWasLost
		if j.key != "" {
			line := q.lines[j.key]
			line[slices.Index(line, j)] = successors[i]
		}
	}

	// As in finish, move gets only the first job of each line.
	for i, j := range jobs {
		if j.previous == nil {
			out = q.move(successors[i], out)
		} else {
			q.behind++
		}
	}
	return out
}

// leavesToStandIn reports whether a stand-in deals with the job, so that its failure needs no answer.
func (a *attempt) leavesToStandIn(j *job, err error) bool {
	if !a.w.usesStandIns() || j.parked != nil {
		return false
	}

	// The successor will meet the same failure. Its dead letter would be the second.
	if a.replaced {
		return j.id() == "" || isConflict(err)
	}

	// An overdue job can't wait for the transaction that has its claim.
	if !errors.Is(err, yekbar.ErrInFlight) || !j.isOverdue() || j.storedAlone {
		return false
	}
	j.useStandIn(nil)
	return true
}

// endStandIns ends the stand-ins that this worker parks, until ctx ends.
func (w *Worker) endStandIns(ctx context.Context) {
	for {
		select {
		case <-w.standIns.added:
		case <-ctx.Done():
			return
		}
		if !wait.For(ctx, endStandInsEvery) {
			return
		}

		for _, s := range w.standIns.takeAll() {
			stillRuns := s.running != nil && !channel.IsClosed(s.running)
			mayBeRenamed := w.operatorPause.IsForRename() || w.operatorPause.IsOld()
			if stillRuns || mayBeRenamed || ctx.Err() != nil {
				w.standIns.add(s)
				continue
			}

			// After any other error, endDueStandIn tries again. It has the message, which
			// Config.OnConflict may need.
			err := w.endStandIn(ctx, s.id, s.own, s.own.Conflict)
			if errors.Is(err, yekbar.ErrInFlight) {
				w.standIns.add(s)
			}
		}
	}
}

func (w *Worker) endStandIn(ctx context.Context, id string, own yekbar.Claim, conflict func(yekbar.Claimed) error) error {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()

	own.Wait = standInWait
	if err := w.store.EndStandIn(ctx, id, own, conflict); err != nil {
		return err
	}
	channel.Signal(w.poller.wake)
	return nil
}

// endDueStandIn is the step of attempt.check for a stand-in that has come from the database. The
// consumer gets it only if its message has no ID any more, or is a conflict.
func (w *Worker) endDueStandIn(ctx context.Context, j *job) (result jobResult, decided bool) {
	if j.parked == nil || !isStandIn(j.parked) {
		return jobResult{}, false
	}
	own, err := w.consumer.Identify(j.message)
	if err != nil {
		return jobResult{}, false
	}

	// A stand-in can wait behind a dead letter for longer than the claim of its message is kept.
	mayBePruned, err := w.claimMayBePruned(ctx, j.parked)
	if err != nil {
		return w.notRecorded(j, "read whether an old message was applied", err), true
	}
	if mayBePruned {
		why := fmt.Errorf("yekbar/worker: message %q may have been applied, and its claim deleted since", own.MessageID)
		return w.setAside(ctx, j, yekbar.ReasonBeyond, why, j.failures), true
	}

	// The functions of the user must not run inside the store, so a conflict takes a second call.
	var found yekbar.Claimed
	err = w.endStandIn(ctx, j.id(), own, func(stored yekbar.Claimed) error {
		found = stored
		return own.Conflict(stored)
	})
	if isConflict(err) && w.consumer.Conflict(j.message, own, found) == nil {
		err = w.endStandIn(ctx, j.id(), own, func(yekbar.Claimed) error { return nil })
	}

	switch {
	case err == nil:
		return stored, true
	case isConflict(err):
		return jobResult{}, false
	case errors.Is(err, yekbar.ErrInFlight):
		result, _ = w.hold(ctx, j, w.parkedMessage(j, yekbar.ReasonMadeWay, standInDelay))
		return result, true
	default:
		return w.notRecorded(j, "end the stand-in of a message", err), true
	}
}

// claimMayBePruned reports whether the claim of a stand-in's message may have been deleted.
func (w *Worker) claimMayBePruned(ctx context.Context, standIn *yekbar.HeldMessage) (bool, error) {
	retention := w.consumer.Retention()
	if retention == yekbar.KeepForever {
		return false, nil
	}

	ctx, cancel := request.Detached(ctx)
	defer cancel()
	if err := w.window.Advance(ctx); err != nil {
		return false, err
	}

	// The stand-in may be that of a late copy. mayBeTooOld lets a copy pass for half the retention.
	earliestClaim := standIn.At.Add(-retention / 2)
	return earliestClaim.Before(w.window.Watermark()), nil
}

func isConflict(err error) bool { return errors.As(err, new(*yekbar.ConflictError)) }
