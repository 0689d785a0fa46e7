package yekbar

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/handlertx"
)

// The whole contract of stores is in the package internal/storage, which imports this package. So
// the consumer can't name it. This file repeats the few methods that the consumer calls.

// A backend is the consumer's part of storage.Backend.
type backend interface {
	Validate() error
	Check(ctx context.Context) error
	PoolGuarded() error
	handlertx.Pools

	Claim(ctx context.Context, consumer, messageID string) (Claimed, error)
	Hold(ctx context.Context, h *HeldMessage, version Version) (held bool, err error)
	Audit(ctx context.Context, f AuditFilter) iter.Seq2[*AuditEntry, error]
	Entities(ctx context.Context, consumer, name string, limit int) ([]StoredEntity, error)
}

// anyVersion is storage.AnyVersion.
const anyVersion Version = ""

// A wholeSession is the consumer's part of storage.Session.
type wholeSession interface {
	Session
	RaiseVersions(ctx context.Context, consumer string, es []StoredEntity, wait time.Duration) ([]Entity, error)
	Record(ctx context.Context, e AuditEntry) error
	WatchUse() (used func() bool)
}

// bindWhole is storage.Bind.
func bindWhole[Tx any](s Store[Tx], tx Tx) (wholeSession, error) {
	bound, err := s.Bind(tx)
	if err != nil {
		return nil, err
	}

	session, ok := bound.(wholeSession)
	if !ok {
		return nil, fmt.Errorf("yekbar: Bind of the store, a %T, has returned a %T: let it return the session of the store that it wraps", s, bound)
	}
	return session, nil
}

// An undoSession is a storage.UndoSession. Not every store has one.
type undoSession interface {
	Undoable(ctx context.Context, c Claim, fn func() error) (undone bool, err error)
}

// A statementStore is a storage.StatementStore. Not every store is one.
type statementStore interface {
	AttemptStatements(ctx context.Context, claims []Claim, ss [][]Statement) ([]Claimed, error)
}

// A statementSession is a storage.StatementSession.
type statementSession interface {
	Execute(ctx context.Context, statements []Statement) error
}
