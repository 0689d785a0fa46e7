package worker

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// This file decides who is a suspect: a message that may have killed a process. crash.go
// runs suspects alone, and counts their crashes.
//
// A redelivery proves little. Most follow a deploy, or a kill that they didn't cause. So a
// redelivered message runs beside others, with a flag in the database for as long as it runs.
// Only a message whose flag is still there at its next delivery is a suspect. The broker's
// count can't tell that: it also grows when a worker gives a message back.

// A suspicion says how a message must run.
type suspicion uint8

const (
	trusted suspicion = iota // beside others
	watched                  // beside others, with a flag
	suspect                  // alone
)

// A history has the facts about a message's earlier processes.
type history struct {
	redelivered bool
	unfinished  bool // the database shows that it began, and not that it ended
	lastChances bool // the broker may give it up before a run beside others has shown anything
	oneHandler  bool // it runs alone in any case
}

// suspicionOf decides how a message must run. Nothing else in the worker raises a suspicion.
func suspicionOf(h history) suspicion {
	switch {
	case h.unfinished, h.redelivered && (h.lastChances || h.oneHandler):
		return suspect
	case h.redelivered:
		return watched
	}
	return trusted
}

// firstSuspicion judges a delivery that has just arrived.
func (w *Worker) firstSuspicion(j *job) suspicion {
	if w.can.Attempts == nil || j.undecodable != nil {
		return trusted
	}
	return suspicionOf(history{
		redelivered: j.seenBefore,
		lastChances: j.urgent.Load() || (w.caps.MaxAttempts > 0 && !w.guardsLimit()),
		oneHandler:  w.config.Concurrency == 1 && w.tenantReader == nil, // a suspect never gives way to other tenants
	})
}

// flagID is the ID of a message's flag in the AttemptStore. It is not the message's own ID:
// every release takes a start under that one for a run alone, and could blame the message.
func flagID(j *job) string { return yekbar.HeldID([]byte("redelivered\x00" + j.id())) }

// setFlag records that a watched message begins. If that shows it to be a suspect, it stays
// untried.
func (w *Worker) setFlag(ctx context.Context, j *job) (v verdict, decided bool) {
	id := flagID(j)
	if _, copyRuns := w.flagged.LoadOrStore(id, j); copyRuns { // its flag would look like a crash
		return verdict{decision: retryHere(pollMin)}, true
	}
	ctx, cancel := recordContext(ctx)
	defer cancel()
	var was yekbar.Attempts
	err := w.left.retry(ctx, id)
	if err == nil {
		was, err = w.can.Attempts.Start(ctx, w.p.Name(), id, 0)
	}
	j.mayHaveFlag = true
	if err != nil {
		w.flagged.Delete(id) // a flag that is there may be that of a crash, so it stays
		return w.notRecorded(j, "record the start of a message", err), true
	}
	j.suspicion = suspicionOf(history{redelivered: true, unfinished: was.Running || was.Crashed > 0})
	return verdict{database: dbAnswered}, j.suspicion == suspect
}

// afterCrash judges a parked message whose own record shows crashes. The first one counts like
// a redelivery: the flag takes its place, so the record never counts two runs beside others.
func (a *attempt) afterCrash(j *job, crashes int) (v verdict, decided bool) {
	w := a.w
	wasRedelivery := j.parked.Reason == yekbar.ReasonNearLimit
	if suspicionOf(history{redelivered: true, unfinished: crashes > 1 || wasRedelivery, oneHandler: w.config.Concurrency == 1}) == suspect {
		j.suspicion = suspect
		return verdict{database: dbAnswered}, true
	}
	if v, decided := w.setFlag(a.ctx, j); decided {
		return v, true
	}
	j.suspicion = trusted
	ctx, cancel := recordContext(a.ctx)
	defer cancel()
	if err := w.can.Attempts.ClearAttempts(ctx, w.p.Name(), j.id()); err != nil {
		return w.notRecorded(j, "record the start of a message", err), true
	}
	return a.recordStart(j)
}

// releaseFlag removes the flag of a job whose attempt has ended. A suspect keeps it until the
// database has the message. So does a message without attempts left, because only the start
// of a suspect reads that count.
func (w *Worker) releaseFlag(ctx context.Context, j *job) {
	if !j.mayHaveFlag || j.claim.Load() == nil || j.id() == "" {
		return
	}
	id := flagID(j)
	owner, _ := w.flagged.Load(id)
	defer w.flagged.CompareAndDelete(id, j)
	if j.next == acknowledge || (owner == j && j.suspicion != suspect && j.failures.Failed < w.config.MaxAttempts) {
		j.mayHaveFlag = false
		// A flag that stays for now lets its message run alone, but counts as no crash.
		_, _ = w.left.remove(ctx, id, func(ctx context.Context) error { return w.can.Attempts.ClearAttempts(ctx, w.p.Name(), id) })
	}
}

// flagIfSpent makes the next delivery of a message a suspect if it has no attempts left, and
// is not stored as dead. That happens when it loses its lease.
func (w *Worker) flagIfSpent(ctx context.Context, j *job) {
	if j.failures.Failed < w.config.MaxAttempts || j.next == acknowledge || j.mayHaveFlag || j.parked != nil || w.can.Attempts == nil || j.id() == "" {
		return
	}
	ctx, cancel := recordContext(ctx)
	defer cancel()
	j.mayHaveFlag = true
	_, _ = w.can.Attempts.Start(ctx, w.p.Name(), flagID(j), 0) // without the flag it gets one more attempt
}
