package recovery

import (
	"context"
	"errors"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage"
)

// Header marks an effect whose call may have been made before a restore. The effects that
// its ThenFunc plans inherit it, because their calls may have been made too.
const Header = "Yekbar-Restored"

type markKey struct{}

// WithMark returns a context in which each planned effect gets this value of Header. "" is no mark.
func WithMark(ctx context.Context, mark string) context.Context {
	if mark == "" {
		return ctx
	}
	return context.WithValue(ctx, markKey{}, mark)
}

// MarkFrom returns the mark of WithMark, or "".
func MarkFrom(ctx context.Context) string {
	mark, _ := ctx.Value(markKey{}).(string)
	return mark
}

// Mark returns the value of Header. sameKeysSince is zero if the keys may have changed.
func Mark(sameKeysSince time.Time) string {
	if sameKeysSince.IsZero() {
		return "unknown"
	}
	return sameKeysSince.UTC().Format(time.RFC3339Nano)
}

// SameKeysSince is the reverse of Mark.
func SameKeysSince(mark string) (since time.Time, same bool) {
	since, err := time.Parse(time.RFC3339Nano, mark)
	return since, err == nil
}

// ErrUnknown is the error of a marked effect that a person must resolve.
var ErrUnknown = errors.New("the call may have been made before the database was restored, also with another idempotency key. Search the destination by customer and not by key, then resolve it with yekbar effects resolve")

// Assume is for a CallStore. It returns the record that AssumeCalledSince stores.
func Assume(c storage.EffectCalls, since time.Time) storage.EffectCalls {
	switch {
	case c.Answer != nil:
		return c
	case c.Unclear() == 0:
		c.Calls++
		c.BegunAt = since
	case since.Before(c.BegunAt):
		c.BegunAt = since
	}
	c.CalledAt = c.Now
	return c
}
