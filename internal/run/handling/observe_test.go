package handling

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/run/stack"
)

func TestAnObserversPanicIsLoggedOnce(t *testing.T) {
	observerPanics = stack.Seen{}
	var log strings.Builder
	for range 3 {
		ctx, _ := Observe(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), new(hang.Watch), func(context.Context, int) (context.Context, func(int)) { panic("no meter") }, 0)
		if ctx != t.Context() {
			t.Error("the operation has lost its context")
		}
	}
	if !regexp.MustCompile(`^.*\(observe_test.go:\d+\): no meter" stack=.*\n$`).MatchString(log.String()) {
		t.Errorf("the log is:\n%s", &log)
	}
}
