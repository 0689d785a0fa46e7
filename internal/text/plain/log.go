package plain

import (
	"context"
	"log/slog"
	"time"
)

// Logger returns a logger that writes to l, and passes the string and the error of each
// attribute through Line. slog's handlers cut nothing, and the one for JSON leaves U+009B
// and U+202E as they are.
//
// The attribute "stack" is a goroutine's stack, which has no text from outside. It keeps
// its lines.
//
// Durations are rounded. The handler for JSON writes them as nanoseconds, so there each gets
// a second attribute for people: "again_in":8500000000,"again_in_text":"8.5s".
func Logger(l *slog.Logger) *slog.Logger {
	if _, already := l.Handler().(handler); already {
		return l
	}
	return slog.New(handler{l.Handler()})
}

type handler struct{ slog.Handler }

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	clean := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	_, isJSON := h.Handler.(*slog.JSONHandler)
	for a := range r.Attrs {
		a = attr(a)
		clean.AddAttrs(a)
		if isJSON && a.Value.Kind() == slog.KindDuration {
			clean.AddAttrs(slog.String(a.Key+"_text", a.Value.String()))
		}
	}
	return h.Handler.Handle(ctx, clean)
}

func (h handler) WithAttrs(as []slog.Attr) slog.Handler {
	for i, a := range as { // a handler owns the slice
		as[i] = attr(a)
	}
	return handler{h.Handler.WithAttrs(as)}
}

func (h handler) WithGroup(name string) slog.Handler { return handler{h.Handler.WithGroup(name)} }

func attr(a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case time.Duration:
		return slog.Duration(a.Key, Round(v))
	case error:
		return slog.Any(a.Key, Error(v))
	case string:
		if a.Key == "stack" {
			return slog.String(a.Key, Cut(v))
		}
		return slog.String(a.Key, Line(v))
	}
	return a
}
