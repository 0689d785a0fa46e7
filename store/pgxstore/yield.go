package pgxstore

import (
	"fmt"

	"github.com/yekbar-go/yekbar"
)

// The claims of a batch set lock_timeout to yekbar.Claim.Yield. A savepoint or a function
// can hide the error of that limit. But the limit was not reached in a transaction that is
// younger than it.

// failIfLate fails with division_by_zero if the transaction is as old as $1. The server
// must check that, because it runs the queued statements together with COMMIT.
const failIfLate = `SELECT 1 / (clock_timestamp() - now() < $1::text::interval)::int`

// queueYieldCheck makes failIfLate the last queued statement, if a lock timeout could be hidden.
func (t *transaction) queueYieldCheck() error {
	claims := t.claimer.claims
	if len(claims) < 2 || claims[0].Yield <= 0 {
		return nil
	}

	tx := &t.tx
	mayHideTimeout := tx.everFailed || tx.connUsed.Load() || tx.sharing.MayHideErrors()
	if !mayHideTimeout {
		return nil
	}

	q, err := t.store.newQueued(0, yekbar.Statement{SQL: failIfLate, Args: []any{fmt.Sprint(milliseconds(claims[0].Yield), " ms")}})
	if err == nil {
		q.yields = true
		tx.queue = append(tx.queue, q)
	}
	return err
}

// lateError says what the error of failIfLate means.
func lateError(err error) error {
	if hasCode(err, divisionByZero) {
		return fmt.Errorf("%w: the batch took so long that it may have hidden a lock timeout: %w", yekbar.ErrTransient, err)
	}
	return err
}
