package pgxstore

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlscan"
)

// proofError says what the error of the proof means. A division by zero shows that
// the handler has ended the transaction.
func proofError(err error) error {
	pgErr := (*pgconn.PgError)(nil)
	if errors.As(err, &pgErr) && pgErr.Code == "22012" {
		return &yekbar.BoundaryError{What: outsideTx, Escaped: true}
	}
	return err
}

// failIfShared lets the server skip COMMIT if sqlscan.LastingPostgreSQL finds something. The
// finding is not a number, and the server's error quotes it between two sharedMarks.
const (
	sharedMark   = "[yekbar batch]"
	failIfShared = `SELECT ('` + sharedMark + `' || what || '` + sharedMark + `')::int FROM (` + sqlscan.LastingPostgreSQL + `) lasting`
)

// sharingError says what the error of failIfShared means.
func (t *transaction) sharingError(err error) error {
	if pgErr := (*pgconn.PgError)(nil); errors.As(err, &pgErr) && pgErr.Code == "22P02" {
		_, what, _ := strings.Cut(pgErr.Message, sharedMark)
		what, _, _ = strings.Cut(what, sharedMark)
		return t.tx.sharing.Found(what)
	}
	return err
}
