package servers

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// A build that is killed at its time limit says so. "signal: killed" alone looks like a lack of memory.
func TestABuildNamesItsTimeLimit(t *testing.T) {
	t.Parallel()
	_, err := runBuild(t.Context(), time.Millisecond, func(ctx context.Context) *exec.Cmd {
		return exec.CommandContext(ctx, "sleep", "60")
	})
	if err == nil || !strings.Contains(err.Error(), "sleep 60 did not end within 1ms") {
		t.Errorf("the error is %v", err)
	}
}
