package worker_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker"
)

func TestOrderIsLoggedByName(t *testing.T) {
	var b strings.Builder
	slog.New(slog.NewJSONHandler(&b, nil)).Info("consuming", "order", worker.ByKey)
	if !strings.Contains(b.String(), `"order":"by key"`) {
		t.Errorf("the log is %s, want the name of the order", b.String())
	}
}

func TestBackoffTriesMustAgreeWithMaxAttempts(t *testing.T) {
	three := yekbar.Backoff{Tries: 3}
	for _, c := range []worker.Config{{Backoff: three}, {Backoff: three, MaxAttempts: 5}} {
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "MaxAttempts") {
			t.Errorf("with MaxAttempts %d, the error is %v; want one that names MaxAttempts", c.MaxAttempts, err)
		}
	}
	for _, c := range []worker.Config{{Backoff: three, MaxAttempts: 3}, {Backoff: yekbar.Backoff{Tries: 10}}} {
		if err := c.Validate(); err != nil {
			t.Error(err)
		}
	}
}
