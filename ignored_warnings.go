package yekbar

import (
	"context"
	"errors"
	"sync"

	"github.com/yekbar-go/yekbar/internal/run/sessions"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// This file warns of handlers that ignore messages by returning nil instead of ErrIgnored. That can
// lose messages. The sign is a handler that succeeds without using its transaction.

var (
	ignoredWithNil = Warning{
		Text: "a handler returns nil for types that it ignores, so these raise their entity's version, and older messages of other types are skipped",
		Mend: "return yekbar.ErrIgnored instead, or put yekbar.Ignore into yekbar.ByType",
	}
	ignoredWithoutType = Warning{
		Text: `messages have no type, so yekbar.ByType gives them to the handler for "", and they are claimed without a change`,
		Mend: setType + `. Use yekbar.Ignore for "", which keeps such messages as dead letters` + warning.EndsWithRestart,
	}
)

const setType = "let the producer send the type in a header such as ce-type, or read it from the payload with Config.Type"

// callFallback calls ByType's handler for other types, and checks how it ignores messages.
func callFallback(ctx context.Context, m *Message, handler func() error) error {
	a, it := running(ctx, m)
	typeless := m.Type == ""

	// The transaction is watched only if doing nothing with this message may be a mistake.
	var usedTx func() bool
	if it != nil {
		lacksOwnType := a.config.Type != nil && !it.typeFound
		mayBeMistake := typeless || it.raised || lacksOwnType
		if mayBeMistake {
			usedTx = a.watchUse()
		}
	}

	err := handler()
	if typeless && ignores(err) {
		return unreadable(errors.New("yekbar: the message has no type, so it may be one that has a handler: " + setType + "; then replay it"))
	}
	if err != nil {
		return err
	}
	if usedTx == nil || usedTx() {
		return nil
	}

	switch {
	case typeless:
		a.warn(ignoredWithoutType, it, "topic", m.Topic)
	case it.raised:
		a.warn(ignoredWithNil, it, "type", m.Type)
	default:
		// warnOfType counts such messages after COMMIT.
		it.leftAlone = true
	}
	return nil
}

// watchUse returns a function that reports whether the transaction was used after this call. The
// function reports false if the store can't tell.
func (a *attempt) watchUse() (used func() bool) {
	session, err := a.bind()
	if s, ok := session.(sessions.UseWatcher); ok && err == nil {
		return s.WatchUse()
	}
	return func() bool { return false }
}

// usefulTypes are the types for which a handler has used its transaction.
type usefulTypes struct {
	mu    sync.Mutex
	types map[string]bool
}

// maxUsefulTypes limits the memory of usefulTypes. Once it is reached, no type looks ignored.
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
