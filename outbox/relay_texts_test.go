package outbox_test

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

func TestAPublishersErrorIsCutAndEscaped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.add("a")
		var logged strings.Builder
		refusal := errors.New("\u009b\u202e\xff" + strings.Repeat("x", 512<<10))
		stop := l.relay(&recorder{answer: func(*yekbar.Message) error { return refusal }},
			outbox.RelayConfig{MaxAttempts: 2, Logger: slog.New(slog.NewJSONHandler(&logged, nil))})
		pass(time.Minute)
		stop()
		if log := logged.String(); len(log) > 20<<10 || strings.ContainsAny(log, "\u009b\u202e") {
			t.Errorf("the log has %d bytes: %.300q", len(log), log)
		}
		var stored []string
		for row, err := range l.store.OutboxQueue().Rows(t.Context(), outboxtable.Filter{}) {
			if err != nil {
				t.Fatal(err)
			}
			stored = append(stored, row.Errors...)
		}
		if len(stored) != 2 || len(stored[0]) > 8<<10 || !strings.Contains(stored[1], "cut from") {
			t.Errorf("the stored errors are %.100q", stored)
		}
	})
}
