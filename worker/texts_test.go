package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// hostile is a long text with characters that steer a terminal.
var hostile = "\u009b2J\u202e\x1b[31m\r\n\x00\xff" + strings.Repeat("é", 256<<10)

// checkShown reports a text for people that is too long, or not plain.
func checkShown(t *testing.T, what, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if len(line) > 20<<10 || !utf8.ValidString(line) || strings.ContainsAny(line, "\u009b\u202e\x1b\r\x00") {
			t.Errorf("%s has a line of %d bytes: %.200q", what, len(line), line)
			return
		}
	}
}

type observerFunc func(yekbar.OperationEnd)

func (f observerFunc) Observe(ctx context.Context, _ yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	return ctx, f
}

func TestTextsFromMessagesAreCutAndEscaped(t *testing.T) {
	errArticle := errors.New("no such article")
	for name, test := range map[string]struct {
		id   string
		fail func(payload []byte) error
	}{
		"error":            {"m-1", func(p []byte) error { return fmt.Errorf("read %s: %w", p, errArticle) }},
		"permanent error":  {"m-1", func(p []byte) error { return yekbar.Permanent(fmt.Errorf("read %s: %w", p, errArticle)) }},
		"panic":            {"m-1", func(p []byte) error { panic(fmt.Errorf("read %s: %w", p, errArticle)) }},
		"left transaction": {"m-1", func(p []byte) error { return &yekbar.BoundaryError{What: string(p), Escaped: true} }},
		"unusable ID":      {hostile, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				publish(t, l.broker, &yekbar.Message{ID: test.id, Payload: []byte(hostile)})
				var logged strings.Builder
				log := slog.New(slog.NewJSONHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
				observer := observerFunc(func(end yekbar.OperationEnd) {
					checkShown(t, "the observer's error", fmt.Sprint(end.Err, "\n", end.Results[0].Err))
					if end.Err != nil && !errors.Is(end.Err, errArticle) && !errors.Is(end.Err, yekbar.ErrBoundary) {
						t.Error("the observer's error has lost its cause")
					}
				})
				p := l.start(func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error { return test.fail(m.Payload) },
					yekbar.Config{Observer: observer}, worker.Config{Logger: log})
				runFor(time.Hour)
				if err := p.stop(); err != nil {
					t.Fatal(err)
				}
				checkShown(t, "the log", logged.String())
				held := heldMessages(t, l.store)
				if len(held) != 1 || held[0].State != yekbar.StateDead || string(held[0].Message.Payload) != hostile || held[0].Message.ID != test.id {
					t.Fatalf("the database holds %v, want the whole message as dead", held)
				}
				for _, text := range held[0].Errors {
					if len(text) > 8<<10 || !utf8.ValidString(text) || test.fail != nil && !strings.Contains(text, "cut from") {
						t.Fatalf("a stored error has %d bytes: %.100q", len(text), text)
					}
				}
			})
		})
	}
}

func TestHealthCutsAndEscapesItsTexts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, nil)
		publish(t, l.broker, messages(30)...)
		p := l.start(func(context.Context, *memstore.Tx, *yekbar.Message) error { return missingTable(hostile) }, yekbar.Config{}, worker.Config{})
		runFor(time.Minute)
		err := p.w.Health()
		if !errors.Is(err, yekbar.ErrEnvironment) {
			t.Fatalf("Health returned %.100v", err)
		}
		checkShown(t, "Health", err.Error())
	})
}
