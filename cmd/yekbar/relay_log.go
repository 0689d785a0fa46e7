package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/progress"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// relayLogger returns a logger that writes above the line of progress. clean
// removes secrets from errors.
func relayLogger(shown *progress.Progress, json bool, clean func(error) error) *slog.Logger {
	options := &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if err, ok := a.Value.Any().(error); ok {
			a.Value = slog.StringValue(database.Mask(clean(err).Error()))
		}
		return a
	}}
	if json {
		return slog.New(slog.NewJSONHandler(lineWriter{shown}, options))
	}
	return slog.New(slog.NewTextHandler(lineWriter{shown}, options))
}

// A lineWriter prints each Write as a line.
type lineWriter struct{ shown *progress.Progress }

func (l lineWriter) Write(b []byte) (int, error) {
	l.shown.Say("%s", strings.TrimSuffix(string(b), "\n"))
	return len(b), nil
}

// A sentCounter is an observer that counts how many messages the relay has sent.
type sentCounter struct{ sent, failed atomic.Int64 }

// Observe implements yekbar.Observer.
func (s *sentCounter) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	return ctx, func(end yekbar.OperationEnd) {
		n := int64(len(op.Messages))
		confirmed := n
		var part *broker.PublishError
		switch {
		case errors.As(end.Err, &part):
			confirmed = int64(len(part.Confirmed))
		case end.Err != nil:
			confirmed = 0
		}
		s.sent.Add(confirmed)
		s.failed.Add(n - confirmed)
	}
}

func (s *sentCounter) String() string {
	text := fmt.Sprintf("%d sent", s.sent.Load())
	if n := s.failed.Load(); n > 0 {
		text += fmt.Sprintf(", %d %s failed", n, words.Form(n, "attempt", "attempts"))
	}
	return text
}

// show updates the line of progress every second until stop is called. It does
// nothing if there is no terminal.
func (s *sentCounter) show(ctx context.Context, shown *progress.Progress, terminal bool) (stop func()) {
	if !terminal {
		return func() {}
	}

	return wait.Start(context.WithoutCancel(ctx), func(ctx context.Context) {
		ticks := time.NewTicker(time.Second)
		defer ticks.Stop()
		for last := int64(0); ; {
			select {
			case <-ticks.C:
				now := s.sent.Load()
				shown.Show(fmt.Sprintf("%s, %d in the last second", s, now-last))
				last = now
			case <-ctx.Done():
				return
			}
		}
	})
}
