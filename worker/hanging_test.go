package worker_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// startHanging starts a worker whose Config.Type hangs until release is closed.
func startHanging(t *testing.T) (l *lab, p *process, release chan struct{}) {
	l, release = newLab(t, nil), make(chan struct{})
	c := fromPayload()
	c.Type = func(*yekbar.Message) (string, error) {
		<-release
		return "", nil
	}
	publish(t, l.broker, described("1", "good", "a"))
	return l, l.start(applyAll, c, holdsKeys), release
}

func TestAWorkerIsUnhealthyOnlyWhileAFunctionHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p, release := startHanging(t)
		runFor(14 * time.Second)
		must.Succeed(t, p.w.Health())

		runFor(2 * time.Second)
		if got := fmt.Sprint(p.w.Health()); !strings.Contains(got, "Config.Type hangs at worker_test.startHanging") {
			t.Errorf("the health is %s, want the function and its place", got)
		}

		close(release)
		runFor(time.Minute)
		must.Succeed(t, p.w.Health(), l.appliedOnce("1"))
	})
}

func TestAFunctionThatHangsDoesNotKeepRunFromEnding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, p, release := startHanging(t)
		runFor(time.Second)
		if got := fmt.Sprint(p.stop()); !strings.Contains(got, "Config.Type hangs") {
			t.Errorf("Run returned %s, want the function", got)
		}

		close(release)
		must.Succeed(t, l.runBriefly(fromPayload(), holdsKeys), l.appliedOnce("1"))
	})
}
