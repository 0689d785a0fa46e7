package yekbar

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// ErrIgnored is for a handler. It says that the message is none of its business. That is a
// success like nil, but the message raises no version of Config.Entity. So it can't make a
// message outdated that the handler does want.
//
// Versions are raised before the handler runs. To take one back, the consumer repeats the
// transaction, so the handler sees the message twice. [ErrNoEntity] saves that.
//
// A BatchHandler returns it in a *BatchError, and then gets that message alone.
var ErrIgnored = errors.New("yekbar: the handler ignores this message")

// Ignore is a Handler that returns [ErrIgnored]. Use it in [ByType].
func Ignore[Tx any](context.Context, Tx, *Message) error { return ErrIgnored }

// ignores reports whether err is ErrIgnored, and not joined with a failure.
func ignores(err error) bool {
	switch e := err.(type) { //nolint:errorlint // errors.Is would accept any one of joined errors
	case interface{ Unwrap() error }:
		return ignores(e.Unwrap())
	case interface{ Unwrap() []error }:
		return errors.Is(err, ErrIgnored) && !slices.ContainsFunc(e.Unwrap(), func(err error) bool { return !ignores(err) })
	}
	return errors.Is(err, ErrIgnored)
}

// acceptIgnored returns the error of the item's handler, or nil if it ignores the message.
func (it *item) acceptIgnored(err error) error {
	if it.ignored = ignores(err); it.ignored {
		return nil
	}
	return err
}

// The rest of this file finds handlers that lose messages because they ignore them with nil.

var (
	ignoredWithNil = Warning{
		Text: "a handler returns nil for types that it ignores, so these raise their entity's version, and older messages of other types are skipped",
		Mend: "return yekbar.ErrIgnored instead, or put yekbar.Ignore into yekbar.ByType",
	}
	ignoredWithoutType = Warning{
		Text: `messages have no type, so yekbar.ByType gives them to the handler for "", and they are claimed without a change`,
		Mend: setType + `. Use yekbar.Ignore for "", which keeps such messages as dead letters`,
	}
)

const setType = "let the producer send the type in a header such as ce-type, or set m.Type from the payload before ByType gets the message"

// callFallback calls ByType's handler for other types.
func callFallback(ctx context.Context, m *Message, handler func() error) error {
	a, it := running(ctx, m)
	typeless := m.Type == ""
	used := func() bool { return true }
	if it != nil && (typeless || it.raised) {
		used = a.watchUse()
	}
	err := handler()
	switch {
	case typeless && ignores(err):
		return unreadable(errors.New("yekbar: the message has no type, so it may be one that has a handler: " + setType + "; then replay it"))
	case err != nil || used():
	case typeless:
		a.warn(ignoredWithoutType, it, "topic", m.Topic)
	default:
		a.warn(ignoredWithNil, it, "type", m.Type)
	}
	return err
}

// watchUse returns a function that reports whether the transaction was used since. It
// reports false if the store can't tell.
func (a *attempt) watchUse() (used func() bool) {
	session, err := a.bind()
	if s, ok := session.(interface{ WatchUse() func() bool }); ok && err == nil {
		return s.WatchUse()
	}
	return func() bool { return false }
}

// usefulTypes are the types for which a handler has used its transaction.
type usefulTypes struct {
	mu    sync.Mutex
	types map[string]bool
}

// maxUsefulTypes limits their memory. With more, no type looks ignored.
const maxUsefulTypes = 1000

// looksIgnored notes a handler that has returned nil. It reports whether the handler has used
// its transaction for other types, but never for this one.
func (u *usefulTypes) looksIgnored(messageType string, used bool) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.types) >= maxUsefulTypes {
		return false
	}
	if used {
		if u.types == nil {
			u.types = map[string]bool{}
		}
		u.types[messageType] = true
	}
	return len(u.types) > 0 && !u.types[messageType]
}
