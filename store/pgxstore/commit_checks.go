package pgxstore

import (
	"context"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
)

// Two checks can stand right before COMMIT. Each is a statement that fails on purpose if it finds
// a problem. The server then skips COMMIT, so the check needs no round trip of its own.
//
//   - proof fails in any other transaction than the one that the store began. It is needed if a
//     statement of the handler may have ended that transaction.
//   - failIfShared fails if a message of a batch has left state that can affect another message.

// addChecks adds the checks that the transaction needs to a round trip.
func (t *transaction) addChecks(ctx context.Context, trip *roundTrip, needsProof bool) {
	if needsProof {
		trip.add(ctx, proof, xidText(t.claimer.xid))
	}
	if t.tx.sharing != nil {
		trip.add(ctx, failIfShared, t.tx.sharing.Tables())
	}
}

// readChecks reads the answers to addChecks. If a check has failed, it ends the transaction.
func (t *transaction) readChecks(ctx context.Context, trip *roundTrip, needsProof bool) error {
	if needsProof {
		if _, err := trip.tag(); err != nil {
			return t.commitError(ctx, "the check before COMMIT", proofError(err), trip.close())
		}
	}
	if t.tx.sharing != nil {
		if _, err := trip.tag(); err != nil {
			return t.commitError(ctx, "the check of the batch", t.sharingError(err), trip.close())
		}
	}
	return nil
}

// proofError says what the error of the proof means. A division by zero shows that
// the handler has ended the transaction.
func proofError(err error) error {
	if hasCode(err, divisionByZero) {
		return &yekbar.BoundaryError{What: outsideTx, Escaped: true}
	}
	return err
}

// failIfShared casts the finding of sqlscan.LastingPostgreSQL, if there is one, to a number. That
// fails, and the server's error quotes the finding between two sharedMarks.
const (
	sharedMark   = "[yekbar batch]"
	failIfShared = `SELECT ('` + sharedMark + `' || what || '` + sharedMark + `')::int FROM (` + sqlscan.LastingPostgreSQL + `) lasting`
)

// sharingError says what the error of failIfShared means.
func (t *transaction) sharingError(err error) error {
	if pgErr := serverError(err); pgErr != nil && pgErr.Code == invalidTextRepresentation {
		_, what, _ := strings.Cut(pgErr.Message, sharedMark)
		what, _, _ = strings.Cut(what, sharedMark)
		return t.tx.sharing.Found(what)
	}
	return err
}
