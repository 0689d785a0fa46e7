package outbox_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/outbox"
)

func TestANewCauseOfAnOutageIsLoggedOnce(t *testing.T) {
	testrun.Large(t)
	for _, calls := range []string{databaseCalls, "publish"} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			l := newLab(t)
			p := l.pod(&recorder{}, outbox.RelayConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			pass(time.Second)
			causes := []string{"connection refused", "wrong password"}
			for _, cause := range causes {
				p.let(calls, cause)
				l.add(many("k", 3)...)
				pass(time.Hour)
			}
			p.stop()
			for _, cause := range causes {
				if strings.Count(log.String(), cause) != 1 {
					t.Errorf("want %q once:\n%s", cause, &log)
				}
			}
		})
	}
}
