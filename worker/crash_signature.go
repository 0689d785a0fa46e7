package worker

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// A start record counts as a crash when it expires. This file finds a crash sooner, if the broker's
// leases show it. Read crash.go first.
//
// A running worker extends its lease. So if the broker delivers a message again, the worker that
// had it is gone. But the start record may be that of a live worker with another copy of the
// message. A free claim doesn't rule that out: the record is written before the claim, and removed
// after the rollback.
//
// So a suspect signs its start record with a second record, whose ID has the delivery's place in
// the broker. Only a redelivery of the same copy finds that signature.

// signatureID returns the ID of the signature of a job's start record.
func signatureID(j *job) string {
	return messageids.Held([]byte("started\x00" + j.id() + "\x00" + j.delivery.Coordinates()))
}

// leaseShowsCrashes reports whether a redelivery of the job can show that its process has ended.
func (w *Worker) leaseShowsCrashes(j *job) bool {
	hasExtendableLease := j.parked == nil && w.caps.Extendable && w.caps.Lease > 0
	return hasExtendableLease && w.hasPlace(j)
}

// signStartRecord signs the start record that the attempt has written for a job. If that fails, a
// crash is found when the record expires.
func (a *attempt) signStartRecord(j *job) {
	w := a.w
	if !j.started || !w.leaseShowsCrashes(j) {
		return
	}

	// An earlier signature would expire before this start record.
	w.removeRecord(a.ctx, signatureID(j))

	ctx, cancel := request.Detached(a.ctx)
	defer cancel()
	j.signed = true
	_, _ = w.store.Start(ctx, w.consumer.Name(), signatureID(j), a.startRecordLasts())
}

// earlierProcessIsGone reports whether the process that wrote a job's start record has ended. Two
// facts together show that: the record is that of an earlier delivery of this copy, and no
// transaction holds the claim. isOwnRecord says that the first fact is known.
//
// A job proves at most one crash in this way.
func (a *attempt) earlierProcessIsGone(ctx context.Context, j *job, isOwnRecord bool) bool {
	if !a.w.leaseShowsCrashes(j) || j.crashProven {
		return false
	}
	if !isOwnRecord && !a.w.findSignature(ctx, j) {
		return false
	}

	claimed, err := a.lookAtClaim(ctx, j)
	return err == nil && !claimed
}

// findSignature reports whether an earlier delivery of the job has signed a start record that has
// not expired.
func (w *Worker) findSignature(ctx context.Context, j *job) bool {
	// A signature that this worker has failed to remove shows no crash.
	if err := w.leftRecords.Retry(ctx, signatureID(j)); err != nil {
		return false
	}

	// The store has no method that only reads attempts. If Start finds nothing, it leaves a record.
	signature, err := w.store.Start(ctx, w.consumer.Name(), signatureID(j), expiresAtOnce)
	j.signed = !signature.Running
	return err == nil && signature.Running
}

// releaseSignature removes the signature that a job's attempt has written. The signature of a
// crash stays until the database has the message.
func (w *Worker) releaseSignature(ctx context.Context, j *job) {
	endsAfterCrash := j.mayHaveCrashed && j.decision == acknowledge && w.leaseShowsCrashes(j)
	if j.signed || endsAfterCrash {
		j.signed = false
		w.removeRecord(ctx, signatureID(j))
	}
}
