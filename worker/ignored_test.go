package worker_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAnIgnoredClaimHidesNoRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := newLab(t, nil), yekbar.Config{Ignore: func(m *yekbar.Message) bool { return m.Type != "paid" }}
		publish(t, l.broker, &yekbar.Message{ID: "1", Type: "created"})
		must.Succeed(t, l.runBriefly(c, worker.Config{}))
		backup := l.store.Backup()

		// Without a stored position, the next start looks for the claim of each of these.
		l.changeDatabase = func(d *database) { d.forgetsPositions = true }
		publish(t, l.broker, &yekbar.Message{ID: "1", Type: "paid"}, &yekbar.Message{ID: "1", Type: "shipped"})
		must.Succeed(t, l.runBriefly(c, worker.Config{}), l.runBriefly(c, worker.Config{}), l.appliedOnce("1"))

		l.store = backup
		if err := l.runBriefly(c, worker.Config{}); !errors.Is(err, yekbar.ErrBehindBroker) {
			t.Errorf("after the restore: got %v, want ErrBehindBroker", err)
		}
	})
}
