package effect_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/worker"
)

func TestWarnsOfASharedKey(t *testing.T) {
	for title, c := range map[string]struct {
		key, payload string // of the second effect
		warnings     int
	}{
		"another call with the same key": {"ada", "coffee", 1},
		"another key":                    {"bob", "coffee", 0},
		"the same call":                  {"ada", "tea", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t)
			e := l.effect(func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil,
				effect.Config{Key: func(m *yekbar.Message) string { return m.Subject }})
			l.plan(e, &yekbar.Message{ID: "1", Subject: "ada", Payload: []byte("tea")}, &yekbar.Message{ID: "2", Subject: c.key, Payload: []byte(c.payload)})
			w, err := e.Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := w.Run(ctx); err != nil {
				t.Fatal(err)
			}
			l.wantState("2", yekbar.StateApplied, "")
			if got := w.Warnings(); len(got) != c.warnings {
				t.Errorf("%s: got the warnings %v, want %d", title, got, c.warnings)
			}
		})
	}
}
