// Package mark adds to an error where it comes from. The consumer and effects set the
// marks. The worker reads them when it decides whose fault a failure is.
package mark

import "errors"

var (
	// ErrUnreadable marks the permanent error of a payload or a type that the handler
	// can't read.
	ErrUnreadable = errors.New("the message is unreadable")
	// ErrConnectionLost marks an outage that began while a handler ran. The handler
	// may have caused it.
	ErrConnectionLost = errors.New("the connection was lost while the handler ran")
	// ErrOutboxBarred marks the error of an outbox that takes no messages, because its relay is
	// not admitted.
	ErrOutboxBarred = errors.New("the outbox takes no messages")
	// ErrOwnRecord marks the error of reading or writing one of Yekbar's own records.
	ErrOwnRecord = errors.New("a record of Yekbar's own failed")
	// ErrEntityBusy marks an ErrInFlight that is about another message of the entity, and not about a copy.
	ErrEntityBusy = errors.New("another message of the entity is being handled")
	// ErrStarved marks the error of a transaction that has lost to other transactions again and again.
	ErrStarved = errors.New("the transaction always loses to others")
	// ErrStarting marks the error of a part that is not ready because it is still starting.
	ErrStarting = errors.New("the checks of the start have not passed yet")
)

// As returns err with a mark, which errors.Is finds. The text stays the same.
func As(mark, err error) error { return &marked{err, mark} }

type marked struct {
	error
	mark error
}

func (e *marked) Unwrap() error        { return e.error }
func (e *marked) Is(target error) bool { return target == e.mark }
